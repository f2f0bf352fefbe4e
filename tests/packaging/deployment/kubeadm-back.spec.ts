import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { run } from "../../harness/child-process";
import { repositoryRoot } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

/**
 * Stands in for containerd's client. No container runs, and etcdutl restores a file and notes its arguments.
 */
const CTR = `#!/bin/bash
case "\${*:3}" in
  "images list"*) printf 'etcd\\nquorate\\n' ;;
  *" quorate quorate-kubeadm-"*--help) echo --keep-revisions ;;
  *--help) ;;
  "run --rm"*) cd "$(dirname "$0")/data" && echo "$*" > ../restored && mkdir -p member.new/member/{snap,wal} && echo snapshot > member.new/member/snap/db ;;
esac
`;

/**
 * Lays out a control plane on which Quorate has taken over, in a directory that stands in for the machine.
 */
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
    write,
    read: (name: string) => readFileSync(join(root, name), "utf8"),
  };
}

describe("quorate-kubeadm back", () => {
  it("gives up the writes since the switch only if it is told to", async () => {
    await using root = await temporaryDirectory("kubeadm");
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
    await using root = await temporaryDirectory("kubeadm");
    const { call, read } = takenOver(root.path);
    const restore = ["restore", join(root.path, "data/saved.db"), "cp1=https://cp1:2380"];
    for (const words of [["freeze"], restore, ...between.map((word) => [word])])
      expect(await call(...words)).toMatchObject({ exitCode: 0 });
    expect(await call("back")).toMatchObject({ exitCode });
    expect(read("data/member/snap/db")).toBe("snapshot\n");
  });
});

describe("quorate-kubeadm restore", () => {
  it("raises the revision by the clock, unless the image does that", async () => {
    await using root = await temporaryDirectory("kubeadm");
    const { call, read, write } = takenOver(root.path);
    const restore = (...words: string[]) => call("restore", join(root.path, "data/saved.db"), ...words);
    const bumpAt = async (seconds: number): Promise<number> => {
      write("date", `#!/bin/sh\necho ${seconds}`);
      expect(await restore("cp1=https://cp1:2380")).toMatchObject({ exitCode: 0 });
      return Number(/--bump-revision (\d+) --mark-compacted/.exec(read("restored"))?.[1] ?? 0);
    };
    expect(await bumpAt(1_800_000_000)).toBe(0);
    expect(await call("back")).toMatchObject({ exitCode: 0 });
    const first = await bumpAt(1_800_000_000);
    expect(first).toBeGreaterThan(1e9);
    expect(await bumpAt(1_800_000_060)).toBe(first + 600_000);

    const members = "cp1=https://cp1:2380,cp2=https://cp2:2380";
    const { exitCode, stderr } = await restore(members);
    expect(exitCode).toBe(1);
    const [flags] = /--bump-revision \d+ --mark-compacted/.exec(stderr)!;
    write("date", "#!/bin/sh\necho 1900000000");
    expect(await restore(members, ...flags.split(" "))).toMatchObject({ exitCode: 0 });
    expect(read("restored").match(/--bump-revision \d+ --mark-compacted/g)).toEqual([flags]);
  });
});
