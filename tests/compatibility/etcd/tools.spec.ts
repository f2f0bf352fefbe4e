import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";

import { toolProgram } from "../../../services/quorate/src/etcd-tools/tool-programs";
import { run, succeed } from "../../harness/child-process";
import { EtcdServer } from "../../harness/etcd-server";
import { freePorts } from "../../harness/ports";
import { repositoryRoot } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { TOOL_SCRIPTS } from "./tool-scripts";

// Goal: scripts can't tell our etcdctl and etcdutl from those of etcd 3.5. Method: each pair of tools gets an
// etcd of its own. The two have the same ids, so every difference comes from the tools. Debian has no 3.6, so
// the results for its additions are written out.

const REAL = process.env["TOOLS_OF_ETCD_35"] ?? "";
const TOOLS = ["etcdctl", "etcdutl"] as const;
const WITHIN_MS = 120_000;
jest.setTimeout(WITHIN_MS + 10_000);

type Shell = (script: string) => Promise<string>;

(REAL === "" ? describe.skip : describe)("etcdctl and etcdutl, beside those in TOOLS_OF_ETCD_35,", () => {
  const owned = new AsyncDisposableStack();
  let [theirs, ours] = [] as unknown as [Shell, Shell];

  async function shellWith(
    programOf: (name: string) => string,
    [own, spare]: readonly string[],
  ): Promise<Shell> {
    const { path } = owned.use(await temporaryDirectory("tools"));
    mkdirSync(join(path, "bin"));
    for (const name of TOOLS) symlinkSync(programOf(name), join(path, "bin", name));
    const flags = [
      ...[
        `--initial-advertise-peer-urls=${own}`,
        `--initial-cluster=etcd1=${own}`,
        `--advertise-client-urls=${own}`,
      ],
      ...["--experimental-watch-progress-notify-interval=200ms", "--bcrypt-cost=4"],
    ];
    const { address } = owned.use(await EtcdServer.start(1, flags, { program: join(REAL, "etcd") }));
    const environment = {
      ...{ PATH: `${path}/bin:${process.env["PATH"]}`, REAL, EP: address, SPARE_URL: spare! },
      ...{ ETCDCTL_ENDPOINTS: address, ETCDCTL_COMMAND_TIMEOUT: "30s", ETCDCTL_DIAL_TIMEOUT: "30s" },
    };
    return async (script) => {
      const each =
        'cd "$0"; set -o pipefail; for line; do echo "$ $line"; eval "$line"; echo "exit $?"; done';
      const lines = script.trim().split(/\n\s*/);
      // `timeout` also ends the programs that a script has started.
      const command = [String(WITHIN_MS / 1000 - 5), "bash", "--norc", "-c", each, path, ...lines];
      const { stdout, exitCode } = await run("timeout", command, { environment, timeoutMs: WITHIN_MS });
      expect({ stdout, exitCode }).toEqual({ stdout, exitCode: 0 });
      return stdout.replaceAll(address, "ADDRESS");
    };
  }

  /** Runs one line with our tools. */
  const printed = async (line: string): Promise<string> => (await ours(line)).replace(/^.*\n/, "").trim();

  beforeAll(async () => {
    const urls = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
    [theirs, ours] = await Promise.all([
      shellWith((name) => join(REAL, name), urls),
      shellWith(() => join(repositoryRoot, "services/quorate/bin/quorate"), urls),
    ]);
  });
  afterAll(() => owned.disposeAsync());

  it.each(TOOLS)("have each command and flag that the help of %s names", async (tool) => {
    let compared = 0;
    async function missing(path: readonly string[], own: Command | undefined): Promise<string[]> {
      if (own === undefined) return [path.join(" ")];
      if (own.summary() === "not with Quorate" || own.name() === "completion") return [];
      const help = await succeed(join(REAL, tool), [...path, "--help"]);
      const list =
        /^(?:COMMANDS|Available Commands):\n((?:.+\n)+)/m.exec(
          help.replace(/^COMMANDS:\n\n/m, "COMMANDS:\n"),
        )?.[1] ?? "";
      const names = [...new Set(list.match(/(?<=^\s+)[\w-]+/gm))].filter((name) => name !== "help");
      const flags = names.length > 0 ? [] : (help.match(/(?<=^\s+(?:-\w, )?)--?[a-z][\w-]*/gm) ?? []);
      compared += flags.length;
      const known = ["-h", "--help", ...own.options.flatMap(({ long, short }) => [long, short])];
      const found = flags.filter((flag) => !known.includes(flag)).map((flag) => [...path, flag].join(" "));
      for (const name of names)
        found.push(
          ...(await missing(
            [...path, name],
            own.commands.find((one) => [one.name(), ...one.aliases()].includes(name)),
          )),
        );
      return found;
    }
    expect(await missing([], toolProgram(tool, []))).toEqual([]);
    expect(compared).toBeGreaterThan(tool === "etcdctl" ? 900 : 15);
  });

  it.each(Object.entries(TOOL_SCRIPTS))("print the same and end alike for %s", async (_, script) => {
    const [expected, own] = await Promise.all([theirs(script), ours(script)]);
    expect(own).toBe(expected);
    expect(expected).not.toContain("exit 127");
  });

  // The key a was created at revision 2 and changed at 5. The key d is of revision 7.
  it.each([
    ["etcdctl get a e --min-mod-rev 5 --max-mod-rev 6", /^a\n4\nexit 0$/],
    ["etcdctl get a e --min-create-rev 3", /^d\n5\nexit 0$/],
    [String.raw`printf '\nget a e --max-create-rev 2\n\n\n' | etcdctl txn`, /^SUCCESS\n\na\n4\nexit 0$/],
    ["etcdctl member list --consistency s", /, started, etcd1, .*\nexit 0$/],
    [
      "etcdctl --max-request-bytes 8 put large 0123456789",
      /send message larger than max \(\d+ vs. 8\)\nexit 1$/,
    ],
    [
      "ETCDCTL_MAX_RECV_BYTES=8 etcdctl put large 1",
      /received message larger than max \(\d+ vs. 8\).*may have happened.*\nexit 1$/,
    ],
    ["etcdctl make-mirror --rev 2 --max-txn-ops 5 --prefix a --dest-prefix z $EP", /compacted\nexit 1$/],
    ["etcdctl completion bash | grep -c '^complete .* etcdctl'", /^1\nexit 0$/],
    ["ETCDCTL_DISCOVERY_SRV=test etcdctl --insecure-discovery=false get a", /not supported.*\nexit 4$/],
    ["etcdctl make-mirror --dest-cacert none.crt $EP", /destination .* --dest-cacert none.crt.*\nexit 1$/],
    ["etcdctl downgrade enable 3.5", /can't be downgraded.*\nexit 1$/],
    ["etcdutl migrate --data-dir new --target-version 3.5", /no storage versions.*\nexit 1$/],
    ["etcdutl defrag --data-dir new", /needs no defragmentation.*\nexit 1$/],
    ["etcdutl hashkv saved.db --rev 3", /compacted\nexit 1$/],
  ])("answer `%s`", async (line, output) => {
    expect(await printed(`${line} 2>&1`)).toMatch(output);
  });

  it.each([5, 7])("give a compacted snapshot the hash that its etcd has at revision %i", async (revision) => {
    const [, hash] = /, (\d+)/.exec(await printed(`$REAL/etcdctl endpoint hashkv --rev ${revision}`))!;
    expect(await printed(`etcdutl hashkv saved.db --rev ${revision}`)).toBe(
      `${hash}, ${revision}, 4\nexit 0`,
    );
  });

  it("keep a mirror running while its destination is away", async () => {
    const [port, peer] = await freePorts(2);
    const url = `http://127.0.0.1:${port}`;
    const output = await ours(`
      start() { $REAL/etcd --listen-client-urls ${url} --advertise-client-urls ${url} --listen-peer-urls http://127.0.0.1:${peer} & server=$!; }
      there() { ETCDCTL_ENDPOINTS=${url} $REAL/etcdctl "$@"; }
      start; there get any; $REAL/etcdctl put far/a before
      mkfifo errors; etcdctl make-mirror --prefix far/ ${url} 2<>errors & mirror=$!
      there watch far/a --rev 1 -- false; kill $server; wait $server
      $REAL/etcdctl put far/b meanwhile; head -n 1 errors
      start; there watch far/b --rev 1 -- false; kill $mirror $server; wait`);
    expect(output).toMatch(/the mirror waits for it.*\nPUT\nfar\/b\nmeanwhile\n/s);
  });

  it("leave no keys of a `check perf` that is interrupted", async () => {
    const begun =
      "etcdctl check perf --prefix perf/ & $REAL/etcdctl watch perf/ --prefix --rev 5 -- false >/dev/null";
    expect(await printed(`${begun}; kill $!; wait $!; echo $?; $REAL/etcdctl get perf/ --prefix`)).toBe(
      "1\nexit 0",
    );
  });
});
