import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { serviceMain } from "../harness/repository";

const folder = dirname(serviceMain("quorate"));

// V8 would need two bytes for each character of the source, and more time to read it.
describe("the bundle of a program", () => {
  it.each([
    ...["quorate", "raft-node", "kv-gateway", "watch-fanout", "backup-agent"].map((name) =>
      serviceMain(name),
    ),
    ...readdirSync(folder, { recursive: true, encoding: "utf8" })
      .filter((name) => /(?:\.part|-thread)\.js$/.test(name))
      .map((name) => join(folder, name)),
  ])("has only ASCII characters: %s", (file) => {
    const lines = readFileSync(file, "utf8").split("\n");
    expect(lines.filter((line) => /\P{ASCII}/u.test(line))).toEqual([]);
  });
});
