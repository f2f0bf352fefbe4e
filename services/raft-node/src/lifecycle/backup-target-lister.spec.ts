import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock, type Clock } from "@quorate/base";
import { BackupTargetLister, useTargetVariables } from "./backup-target-lister";

describe("the look at the backup target", () => {
  let root: string;
  beforeEach(() => (root = mkdtempSync(join(tmpdir(), "target-"))));
  afterEach(() => rmSync(root, { recursive: true }));
  const look = (target: string, cluster = "prod") =>
    new BackupTargetLister({ target, cluster }, systemClock).poll();

  it("finds the last backup of its own name without reading it", async () => {
    const id = "20260131t120000z-7-full-0123abcd";
    for (const name of ["20260101t120000z-9-full-0123abcd", id]) {
      mkdirSync(join(root, "prod", name), { recursive: true });
      writeFileSync(join(root, "prod", name, "manifest"), "encrypted");
    }
    expect(await look(root)).toMatchObject({
      last: { id, time: Date.parse("2026-01-31T12:00:00Z"), timeText: "2026-01-31T12:00:00Z" },
    });
    expect(await look(root, "pro")).toMatchObject({ kind: "listed", last: undefined });
  });

  it("takes a missing directory for empty, and says why it can't read another", async () => {
    expect(await look(join(root, "missing"))).toMatchObject({ kind: "listed", last: undefined });
    writeFileSync(join(root, "file"), "");
    expect(await look(join(root, "file"))).toEqual({
      kind: "unreadable",
      problem: expect.stringContaining("it is no directory") as string,
    });
  });

  it("doesn't wait for a listing that hangs, and begins no second one", async () => {
    const hurried: Clock = { now: () => 0, setTimer: (_ms, fire) => systemClock.setTimer(0, fire) };
    const list = jest.fn(() => new Promise<string[]>(() => undefined));
    using lookout = new BackupTargetLister({ target: root, cluster: "prod" }, hurried, list);
    for (const _round of [1, 2]) expect(await lookout.poll()).toHaveProperty("kind", "unreadable");
    expect(list).toHaveBeenCalledTimes(1);
  });

  it("keeps the usual keys if the target has only a proxy and a CA of its own", () => {
    const env = { AWS_ACCESS_KEY_ID: "both", BACKUP_HTTPS_PROXY: "p", BACKUP_NODE_EXTRA_CA_CERTS: "ca" };
    using _variables = useTargetVariables(env);
    expect(env).toMatchObject({ AWS_ACCESS_KEY_ID: "both", HTTPS_PROXY: "p", AWS_CA_BUNDLE: "ca" });
  });

  it("uses the target's own variables, and gives the witness's back", () => {
    const own = {
      AWS_ACCESS_KEY_ID: "w",
      AWS_SESSION_TOKEN: "w",
      BACKUP_AWS_ACCESS_KEY_ID: "t",
      BACKUP_HTTPS_PROXY: "p",
    };
    const env = { ...own };
    {
      using _variables = useTargetVariables(env);
      expect(env).toEqual({ ...own, AWS_ACCESS_KEY_ID: "t", AWS_SESSION_TOKEN: undefined, HTTPS_PROXY: "p" });
    }
    expect(env).toStrictEqual(own);
  });
});
