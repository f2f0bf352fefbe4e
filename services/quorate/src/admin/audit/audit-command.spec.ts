import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CommandError } from "../../terminal/command-error";
import { auditCommand } from "./audit-command";

const directory = mkdtempSync(join(tmpdir(), "quorate-audit-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
afterEach(() => jest.restoreAllMocks());

const timeOf = (minute: number): string => new Date(Date.UTC(2026, 0, 1, 0, minute)).toISOString();

/** Writes a log with one put of the key `k` at each of these minutes, and returns its path. */
function logOf(name: string, minutes: readonly number[], padding = ""): string {
  const entries = minutes.map((n) => ({
    ...{ time: timeOf(n), gateway: name, n, operation: "Put", outcome: "ok" },
    ...{ user: `user${n}`, keys: [{ do: "put", key: "k" }], details: { padding } },
  }));
  writeFileSync(join(directory, name), entries.map((entry) => `${JSON.stringify(entry)}\n`).join(""));
  return join(directory, name);
}

async function audit(...args: string[]): Promise<{ minutes: number[]; stderr: string; exitCode: number }> {
  const result = { minutes: [] as number[], stderr: "", exitCode: 0 };
  const textOf = (chunk: unknown): string => Buffer.from(chunk as Uint8Array).toString();
  jest
    .spyOn(process.stdout, "write")
    .mockImplementation((line) => result.minutes.push((JSON.parse(textOf(line)) as { n: number }).n) > 0);
  jest.spyOn(process.stderr, "write").mockImplementation((line) => (result.stderr += textOf(line)) !== "");
  await auditCommand()
    .parseAsync(["--json", ...args], { from: "user" })
    .catch(({ message, exitCode }: CommandError) =>
      Object.assign(result, { stderr: result.stderr + message, exitCode }),
    );
  return result;
}

describe("quorate audit", () => {
  const files = ["--file", logOf("a", [1, 3]), logOf("b", [2, 4])];

  it.each([
    [["--limit", "1"], [4]],
    [
      ["--limit", "3"],
      [2, 3, 4],
    ],
    [
      ["--limit", "3", "--key", "k"],
      [2, 3, 4],
    ],
  ])("says that %j leaves older entries out", async (flags, minutes) => {
    const stderr = expect.stringContaining("raise --limit") as string;
    expect(await audit(...flags, ...files)).toEqual({ minutes, stderr, exitCode: 0 });
  });

  it.each(["put", "PUT"])("finds all entries of the operation %s without a warning", async (name) => {
    expect(await audit("--operation", name, "--limit", "4", ...files)).toEqual({
      minutes: [1, 2, 3, 4],
      stderr: "",
      exitCode: 0,
    });
  });

  it.each([
    ["deleterange", 0],
    ["delete", 0],
    ["LeaseExpired", 0],
    ["del", 2],
  ])("exits after --operation %s with %d", async (name, exitCode) => {
    expect(await audit("--operation", name, ...files)).toMatchObject({ minutes: [], exitCode });
  });

  it("fails if a key has too many entries to search back as far as was asked", async () => {
    const search = ["--key", "k", "--file", logOf("large", [1, 2, 3], "x".repeat(6 * 1024 * 1024))];
    expect(await audit("--user", "user1", ...search)).toEqual({
      minutes: [],
      stderr: expect.stringContaining(`those before ${timeOf(2)} are missing`) as string,
      exitCode: 1,
    });
    expect(await audit("--since", timeOf(3), ...search)).toEqual({ minutes: [3], stderr: "", exitCode: 0 });
    expect(await audit("--limit", "1", ...search)).toMatchObject({ minutes: [3], exitCode: 0 });
  });
});
