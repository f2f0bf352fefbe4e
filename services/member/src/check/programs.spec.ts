import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkOpenFiles, checkBrokerProgram, checkEngine, checkNode, checkProcessor } from "./programs";
import { SHIPPED_VERSIONS } from "./versions";

describe("checks of what a process runs on", () => {
  let directory: string;

  beforeAll(() => (directory = mkdtempSync(join(tmpdir(), "quorate-check-"))));
  afterAll(() => rmSync(directory, { recursive: true }));

  function file(content: string): string {
    const path = join(directory, `${content.length}`);
    writeFileSync(path, content);
    chmodSync(path, 0o700);
    return path;
  }

  it.each([
    ["2.9.10", "warning"],
    ["2.10.27", "warning"],
    [SHIPPED_VERSIONS["nats-server"], "ok"],
    ["2.100.0", "ok"],
    ["3.0.1", "ok"],
  ])("rates nats-server %s as %s", (version, state) => {
    expect(checkBrokerProgram(file(`#!/bin/sh\necho nats-server: v${version}\n`)).state).toBe(state);
  });

  it("refuses a nats-server that is missing or broken", () => {
    expect(checkBrokerProgram(join(directory, "none")).state).toBe("error");
    expect(checkBrokerProgram(file("#!/bin/sh\nexit 3 # anything\n")).state).toBe("error");
  });

  it("reports an engine that can't be loaded", () => {
    expect(checkEngine().state).toBe("ok");
    const tooOld = (): never => {
      throw new Error("too old");
    };
    expect(checkEngine(tooOld)).toMatchObject({ state: "error", text: "too old" });
  });

  it("warns of an old version of Node, and refuses one that can't run Quorate", () => {
    expect(checkNode(SHIPPED_VERSIONS.node).state).toBe("ok");
    expect(checkNode("26.0.0").state).toBe("warning");
    expect(checkNode("18.20.0").state).toBe("error");
    expect(checkNode("24.24.0").state).toBe("error");
  });

  it("needs x86-64-v2, but no AVX2", () => {
    expect(checkProcessor("avx2").state).toBe("ok");
    expect(checkProcessor("v2").state).toBe("ok");
    expect(checkProcessor("older").state).toBe("error");
  });

  it("warns of a low limit of open files", () => {
    expect(
      checkOpenFiles(file("Max open files            1024                 4096                 files\n"))
        .state,
    ).toBe("warning");
    expect(
      checkOpenFiles(file("Max open files            65536                 65536                files\n"))
        .state,
    ).toBe("ok");
    expect(
      checkOpenFiles(file("Max open files            unlimited            unlimited            files \n"))
        .state,
    ).toBe("ok");
  });
});
