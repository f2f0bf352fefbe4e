import type * as fs from "node:fs";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { writeSecretList, writeNewCredentials, type BrokerLogin } from "@quorate/broker";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { ApplicationSecretsWatcher } from "./application-secrets-watcher";

describe("ApplicationSecretsWatcher", () => {
  let directory: string;
  let watch: ApplicationSecretsWatcher;
  const path = (name: string): string => join(directory, `client-${name}.nkey`);

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "applications-"));
    for (const name of ["a", "b"]) writeNewCredentials(path(name));
    writeSecretList(directory, ["client-a", "client-b"], []);
    watch = new ApplicationSecretsWatcher(directory, SILENT_LOGGER);
  });
  afterEach(() => {
    jest.restoreAllMocks();
    rmSync(directory, { recursive: true });
  });

  /** Returns whom the broker was told to admit, if it was told anything. */
  async function check(): Promise<string | undefined> {
    const admit = jest.fn((_logins: readonly BrokerLogin[]) => Promise.resolve());
    await watch.check(admit);
    return admit.mock.lastCall?.[0].map(({ name }) => name).join();
  }

  it("tells the broker of a change once, when the files have settled", async () => {
    rmSync(path("b"));
    expect([await check(), await check(), await check()]).toEqual([undefined, "client-a", undefined]);
  });

  it("keeps a removal while the list is missing, and applies other changes", async () => {
    writeSecretList(directory, ["client-a"], []);
    const warn = jest.spyOn(SILENT_LOGGER, "warn");
    watch = new ApplicationSecretsWatcher(directory, SILENT_LOGGER);
    rmSync(join(directory, "applications.txt"));
    expect([await check(), await check()]).toEqual([undefined, undefined]);
    rmSync(path("a"));
    expect([await check(), await check()]).toEqual([undefined, ""]);
    writeSecretList(directory, ["client-b"], []);
    expect([await check(), await check()]).toEqual([undefined, "client-b"]);
    expect(warn.mock.calls).toEqual([[expect.stringContaining("stays in force"), expect.anything()]]);
  });

  it("doesn't start without a list", () => {
    rmSync(join(directory, "applications.txt"));
    expect(() => new ApplicationSecretsWatcher(directory, SILENT_LOGGER)).toThrow("has no applications.txt");
  });

  it("keeps the applications while a file is invalid", async () => {
    writeFileSync(path("b"), "half");
    expect([await check(), await check()]).toEqual([undefined, undefined]);
    writeNewCredentials(path("b"));
    expect([await check(), await check()]).toEqual([undefined, "client-a,client-b"]);
  });

  it("reads again after an I/O error, which it logs once", async () => {
    const error = jest.spyOn(SILENT_LOGGER, "error");
    rmSync(path("b"));
    const read = jest
      .spyOn(jest.requireActual<typeof fs>("node:fs"), "readdirSync")
      .mockImplementation(() => {
        throw new Error("EIO");
      });
    const during = [await check(), await check(), await check()];
    read.mockRestore();
    expect([...during, await check()]).toEqual([undefined, undefined, undefined, "client-a"]);
    expect(error).toHaveBeenCalledTimes(1);
  });

  it("admits nobody once the last secret is deleted, but doesn't start that way", async () => {
    for (const name of ["a", "b"]) rmSync(path(name));
    expect([await check(), await check()]).toEqual([undefined, ""]);
    expect(() => new ApplicationSecretsWatcher(directory, SILENT_LOGGER)).toThrow("has no secret");
  });

  it("tries again if the broker's configuration could not be written", async () => {
    rmSync(path("b"));
    await check();
    await watch.check(() => Promise.reject(new Error("the disk is full")));
    expect(await check()).toBe("client-a");
  });
});
