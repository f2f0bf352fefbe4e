import { createLogger, type LogFields } from "@quorate/telemetry";
import { renderLogLine } from "./log-line";

const options = { color: false, nameWidth: 8 };
const time = new Date(2024, 0, 31, 10, 20, 30, 5).getTime();

/** Returns the line that a service writes, with a fixed time. */
function logged(level: "info" | "warn" | "error", message: string, facts?: LogFields): string {
  let line = "{}";
  createLogger({ service: "raft-node", name: "n1", level }, { write: (text) => (line = text) })[level](
    message,
    facts,
  );
  return JSON.stringify({ ...JSON.parse(line), time: new Date(time).toISOString() });
}

describe("renderLogLine", () => {
  it("shows time, name, level, message and fields of a service's line", () => {
    const line = logged("info", "became leader", { term: 3, peers: ["n2"] });
    expect(renderLogLine("n1", line, options)).toBe(
      '10:20:30.005 n1       info  became leader term=3 peers=["n2"]',
    );
  });

  it.each([new Error("no space"), "no space"])(
    "shows the message of an error without its stack: %p",
    (error) => {
      expect(renderLogLine("n1", logged("error", "stop", { error }), options)).toBe(
        '10:20:30.005 n1       error stop error="no space"',
      );
    },
  );

  it("shortens long fields and limits their number", () => {
    const fields = Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`f${at}`, at]));
    const rendered = renderLogLine("n1", logged("info", "m", { long: "x".repeat(500), ...fields }), options)!;
    expect(rendered.length).toBeLessThan(200);
    expect(rendered).toContain("…");
    expect(rendered).not.toContain("f19");
  });

  it("shows the broker's warnings, but not its information", () => {
    const line = (level: string): string => `[42] 2024/01/31 10:20:30.005123 [${level}] Slow consumer`;
    expect(renderLogLine("broker1", line("INF"), options)).toBeUndefined();
    expect(renderLogLine("broker1", line("WRN"), options)).toBe("10:20:30.005 broker1  warn  Slow consumer");
  });

  it.each(["plain text", "{ not json", "{}x"])("shows %p as it is", (line) => {
    expect(renderLogLine("n1", line, options)).toBe(`             n1             ${line}`);
  });

  it("leaves out empty lines", () => {
    expect(renderLogLine("n1", "  ", options)).toBeUndefined();
  });

  it("colours only the level", () => {
    const line = logged("warn", "m");
    expect(renderLogLine("n1", line, { ...options, color: true })).toContain("\u001b[33mwarn \u001b[39m m");
  });
});
