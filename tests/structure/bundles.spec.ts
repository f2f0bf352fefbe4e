import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { serviceMain } from "../harness/repository";

const directory = dirname(serviceMain("quorate"));

// V8 would need two bytes for each character of the source, and more time to read it.
describe("the bundle of a program", () => {
  it.each([
    ...["quorate", "raft-node", "kv-gateway", "watch-fanout", "backup-agent"].map((name) =>
      serviceMain(name),
    ),
    ...readdirSync(directory, { recursive: true, encoding: "utf8" })
      .filter((name) => /(?:\.part|-thread)\.js$/.test(name))
      .map((name) => join(directory, name)),
  ])("has only ASCII characters: %s", (file) => {
    const lines = readFileSync(file, "utf8").split("\n");
    expect(lines.filter((line) => /\P{ASCII}/u.test(line))).toEqual([]);
  });
});

// V8 keeps the whole text of a bundle in memory, so the SDK would also cost a process that exports nothing.
describe("OpenTelemetry's SDK", () => {
  it.each(["quorate", "raft-node", "kv-gateway", "watch-fanout", "backup-agent"])(
    "is only in bundles of its own beside %s",
    (program) => {
      const built = dirname(serviceMain(program));
      const withSdk = readdirSync(built, { recursive: true, encoding: "utf8" })
        .filter((name) => /(?:^main|\.part|-thread)\.js$/.test(name))
        .filter((name) => /telemetry\.sdk\.name|DiagAPI/.test(readFileSync(join(built, name), "utf8")));
      expect(withSdk.sort()).toEqual(["threads/otlp-thread.js", "tracing.part.js"]);
    },
  );
});
