import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { run } from "../harness/child-process";
import { repositoryRoot } from "../harness/repository";
import { temporaryFolder } from "../harness/temporary-folder";

/** Stands in for containerd's client. No container runs, and etcdutl restores a file. */
const CTR = `#!/bin/bash
case "$3 $4" in
  "images list") printf 'etcd\\nquorate\\n' ;;
  "run --rm") cd "$(dirname "$0")/data" && mkdir -p member.new/member/{snap,wal} && echo snapshot > member.new/member/snap/db ;;
esac
`;

/** Lays out a control plane on which Quorate has taken over, in a directory that stands in for the machine. */
function takenOver(root: string) {
  const write = (name: string, text = ""): void => {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), text, { mode: 0o755 });
  };
  const script = readFileSync(join(repositoryRoot, "infra/kubeadm/quorate-kubeadm"), "utf8");
  write("script", script.replaceAll("/etc/kubernetes", root).replace("EUID == 0", "1"));
  write("ctr", CTR);
  const manifest = (image: string): string => `  - --data-dir=${root}/data\n  image: ${image}\n`;
  write("manifests/etcd.yaml", manifest("quorate"));
  write("etcd.kept", manifest("etcd"));
  write("data/member/snap/db", "before the switch");
  for (const name of ["member/wal/0.wal", "quorate/takeover.json", "quorate/member/raft/CURRENT", "saved.db"])
    write(`data/${name}`);
  const environment = { PATH: `${root}:${process.env["PATH"]}` };
  return {
    call: (...words: string[]) =>
      run("bash", [join(root, "script"), ...words], { environment, timeoutMs: 30_000 }),
    read: (name: string) => readFileSync(join(root, name), "utf8"),
  };
}

describe("quorate-kubeadm back", () => {
  it("gives up the writes since the switch only if it is told to", async () => {
    await using root = await temporaryFolder("kubeadm");
    const { call, read } = takenOver(root.path);
    expect(await call("back")).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining("--discard-writes") as string,
    });
    expect(existsSync(join(root.path, "stopped"))).toBe(false);
    expect(await call("back", "--discard-writes")).toMatchObject({ exitCode: 0 });
    expect(read("stopped/etcd.yaml")).toContain("image: etcd");
  });

  it.each([
    [[], 0],
    [["start"], 1],
  ])("after the restore of a snapshot and %j exits with %i", async (between, exitCode) => {
    await using root = await temporaryFolder("kubeadm");
    const { call, read } = takenOver(root.path);
    const restore = ["restore", join(root.path, "data/saved.db"), "cp1=https://cp1:2380"];
    for (const words of [["freeze"], restore, ...between.map((word) => [word])])
      expect(await call(...words)).toMatchObject({ exitCode: 0 });
    expect(await call("back")).toMatchObject({ exitCode });
    expect(read("data/member/snap/db")).toBe("snapshot\n");
  });
});
