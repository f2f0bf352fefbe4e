import { readFileSync } from "node:fs";

import { serviceMain } from "../harness/repository";

// V8 would need two bytes for each character of the source, and more time to read it.
describe("the bundle of a program", () => {
  it.each(["quorate", "raft-node", "kv-gateway", "watch-fanout", "backup-agent"])(
    "has only ASCII characters: %s",
    (program) => {
      const lines = readFileSync(serviceMain(program), "utf8").split("\n");
      expect(lines.filter((line) => /\P{ASCII}/u.test(line))).toEqual([]);
    },
  );
});
