import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createLogger, SILENT_LOGGER, type LoggerOptions } from "./logger";

function recording(options: Partial<LoggerOptions> = {}) {
  const lines: string[] = [];
  const logger = createLogger(
    { service: "raft-node", name: "n1", level: "info", ...options },
    { write: (line) => lines.push(line) },
  );
  return { logger, lines, records: () => lines.map((line) => JSON.parse(line) as Record<string, unknown>) };
}

describe("createLogger", () => {
  it("holds back a line that repeats in different traces", () => {
    const write = jest.fn();
    const logger = createLogger({ service: "s", name: "n", level: "info" }, { write });
    for (const traceparent of "abcde") logger.error("failed", { traceparent });
    expect(write).toHaveBeenCalledTimes(3);
  });

  it("writes one JSON object per record", () => {
    const { logger, records } = recording();
    logger.info("became leader", { term: 7, member: 0xabcn });
    expect(records()).toEqual([
      {
        level: "info",
        time: expect.stringMatching(/^\d{4}-\d\d-\d\dT.*Z$/) as string,
        service: "raft-node",
        name: "n1",
        message: "became leader",
        term: 7,
        member: "abc",
      },
    ]);
  });

  it("writes each key once, with the value that was given last", () => {
    const { logger, lines, records } = recording({ service: "quorate" });
    logger.child({ service: "kv-gateway", term: 1 }).info("started", { term: 2 });
    expect(lines[0]!.match(/"(service|term)"/g)).toEqual(['"service"', '"term"']);
    expect(records()).toMatchObject([{ service: "kv-gateway", name: "n1", term: 2 }]);
  });

  it("appends to all files that are named as outputs", async () => {
    const directory = mkdtempSync(join(tmpdir(), "quorate-logger-"));
    try {
      const files = ["a.log", "b.log"].map((name) => join(directory, name));
      writeFileSync(files[0]!, "before\n");
      const identity = { service: "quorate", name: "n1", level: "info" } as const;
      createLogger({ ...identity, outputs: files }).info("started");
      createLogger({ ...identity, outputs: [files[1]!], pretty: true }).info("readable");
      const contents = (): string[] => files.map((file) => readFileSync(file, "utf8"));
      expect(contents()).toEqual(["before\n", ""]); // nobody has waited for the disk
      while (contents().join("").split("\n").length <= 4) await new Promise(setImmediate);
      const [first = "", second = ""] = contents();
      expect(first).toMatch(/^before\n\{.*"started"\}\n$/);
      expect(second).toMatch(/^\{.*"started"\}$/m);
      expect(second).toMatch(/^[^{]* INFO.*: readable$/m);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  it("drops what is below its level", () => {
    const { logger, lines } = recording({ level: "warn" });
    logger.info("not this");
    logger.warn("this");
    expect(lines).toHaveLength(1);
    expect([logger.isEnabled("info"), logger.isEnabled("error")]).toEqual([false, true]);
  });

  it("writes errors with their stack and causes", () => {
    const { logger, records } = recording();
    logger.error("cannot sync", { error: new Error("outer", { cause: new Error("inner") }) });
    expect(records()[0]).toMatchObject({
      error: {
        message: "outer",
        stack: expect.stringContaining("outer") as string,
        cause: { message: "inner" },
      },
    });
  });

  it("adds the facts of a child logger to each of its records", () => {
    const { logger, records } = recording();
    logger.child({ actor: "applier" }).info("applied");
    logger.info("started");
    expect(records()[0]).toMatchObject({ actor: "applier" });
    expect(records()[1]).not.toHaveProperty("actor");
  });

  it.each([true, false])(
    "keeps control characters and forged lines out of the log (pretty: %s)",
    (pretty) => {
      const chosen = "x\x1b[31m\x9b\u202e\nFORGED";
      const { logger, lines } = recording({ pretty });
      logger.warn(chosen, { user: chosen, names: [chosen], error: new Error(chosen) });
      expect(lines[0]).toContain("FORGED");
      expect(lines[0]).not.toMatch(/(?!\n)[\p{Cc}\p{Cf}]|^\s*FORGED/mu);
    },
  );

  it("writes readable text on request", () => {
    const { logger, lines } = recording({ pretty: true });
    logger.warn("slow disk", { tookMs: 12 });
    expect(lines[0]).toMatch(/WARN.*slow disk\n.*tookMs: 12/);
  });
});

describe("SILENT_LOGGER", () => {
  it("is enabled for nothing", () => {
    SILENT_LOGGER.error("nobody hears this");
    expect(SILENT_LOGGER.isEnabled("error")).toBe(false);
  });
});
