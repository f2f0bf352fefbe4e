// Goal: with etcd's usual flags, no socket of a member gives a stranger more than the client URL does.
// Method: the member runs at the real default ports, in a network of its own. Another user asks each of its
// sockets for a key, in every protocol.
import { chmodSync } from "node:fs";
import { join } from "node:path";

import { run, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { ManagedProcess } from "../../harness/managed-process";
import { writeCertificates } from "../../harness/kubeadm-members";
import { probeWithoutCredentials, listenersOf } from "../../harness/listeners";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

jest.setTimeout(180_000);

const WITHIN = { withinMs: 90_000 };
const SECRET = { cluster: "etcd-cluster", key: "/secret", value: "hunter2" };
const QUORATE = [nodeExecutable, serviceMain("quorate")];

const clientsAt = (url: string): string => `--listen-client-urls=${url} --advertise-client-urls=${url}`;
const peersAt = (url: string): string =>
  `--listen-peer-urls=${url} --initial-advertise-peer-urls=${url} --initial-cluster=default=${url}`;
const TLS = `${clientsAt("https://127.0.0.1:2379")} --cert-file=DIR/server.crt --key-file=DIR/server.key`;
const MTLS = `${TLS} --trusted-ca-file=DIR/ca.crt --client-cert-auth`;
const PEER_FILES =
  "--peer-cert-file=DIR/peer.crt --peer-key-file=DIR/peer.key --peer-trusted-ca-file=DIR/ca.crt";
const SOCKET = clientsAt("unix://DIR/client:0");
const OPEN = { 2379: "key by grpc, key by json, metrics", 4222: "key by nats, broker" };

/** A member in a private directory and network. */
class Machine implements AsyncDisposable {
  readonly #owned = new AsyncDisposableStack();
  #first: ManagedProcess | undefined;
  path = "";

  static async start(flags: string): Promise<Machine> {
    const machine = new Machine();
    machine.path = machine.#owned.use(await temporaryDirectory("ports")).path;
    chmodSync(machine.path, 0o700);
    writeCertificates(machine.path);
    const isolated = ["unshare", "-n", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
    machine.#first = machine.startMember("default", flags, isolated);
    return machine;
  }

  get pid(): number {
    return this.#first!.pid!;
  }

  get enter(): string[] {
    return ["nsenter", "-n", "-t", String(this.pid)];
  }

  startMember(name: string, flags: string, before = this.enter): ManagedProcess {
    const words = `--name=${name} --data-dir=DIR/${name} ${flags}`
      .replaceAll("DIR", this.path)
      .trim()
      .split(" ");
    const member = new ManagedProcess({
      command: [...before, ...QUORATE, "member", ...words],
      logPath: join(this.path, `${name}.log`),
    });
    this.#owned.defer(() => member.kill());
    member.start();
    return member;
  }

  /** Runs a command with the secret in a member's data directory. */
  quorate(words: string, name = "default"): Promise<ProcessResult> {
    const [program, ...args] = [
      ...this.enter,
      ...QUORATE,
      ...words.split(" "),
      "--data-dir",
      join(this.path, name),
    ];
    return run(program, args, { timeoutMs: 60_000 });
  }

  async untilWritten(): Promise<void> {
    const put = `put ${SECRET.key} ${SECRET.value}`;
    await eventually("a write", WITHIN, async () => (await this.quorate(put)).stdout === "OK\n");
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#owned.disposeAsync();
  }
}

const isRootOnLinux = process.platform === "linux" && process.getuid?.() === 0;

(isRootOnLinux ? describe : describe.skip)("a member with etcd's flags", () => {
  it.each<[string, string, Readonly<Record<number, string>>]>([
    ["no flags", "", OPEN],
    ["TLS that only encrypts", TLS, OPEN],
    // Without a token, the broker takes the connection but answers no request, like the client port.
    ["users", "", { 2379: "metrics", 4222: "broker" }],
    ["a unix socket for clients", SOCKET, {}],
    ["only unix sockets", `${SOCKET} ${peersAt("unix://DIR/peer:0")}`, {}],
    ["mTLS for clients", MTLS, {}],
    ["mTLS for clients, and a local peer URL", `${MTLS} ${peersAt("http://127.0.0.1:2380")}`, {}],
    [
      "mTLS for clients, and --peer-auto-tls",
      `${MTLS} ${peersAt("https://127.0.0.1:2380")} --peer-auto-tls`,
      {},
    ],
    ["mTLS for clients and peers", `${MTLS} ${peersAt("https://127.0.0.1:2380")} ${PEER_FILES}`, {}],
  ])("gives a stranger no more than its client URL does, with %s", async (title, flags, expected) => {
    await using machine = await Machine.start(flags);
    await machine.untilWritten();
    for (const words of title === "users"
      ? ["user add root:secret", "user grant-role root root", "auth enable"]
      : [])
      expect(await machine.quorate(words)).toMatchObject({ exitCode: 0 });

    const { tcp = [], unix = [], udp = [] } = Object.groupBy(listenersOf(machine.pid), ({ kind }) => kind);
    expect(udp).toEqual([]);
    expect(unix.filter(({ address }) => !address.startsWith(machine.path))).toEqual([]);
    const addresses = tcp.map(({ address }) => address);
    expect(addresses).toContain("127.0.0.1:4222");
    const gains = await probeWithoutCredentials(addresses, SECRET, machine.enter);
    const open = addresses.flatMap((address, at) =>
      gains[at]!.length === 0 ? [] : [[address.split(":").at(-1)!, gains[at]!.join(", ")] as const],
    );
    expect(Object.fromEntries(open)).toEqual(expected);
  });

  it("lets a second member in at its default peer URL, once that member is added", async () => {
    await using machine = await Machine.start(SOCKET);
    await machine.untilWritten();
    const url = "http://localhost:12380";
    expect(await machine.quorate(`member add m2 --peer-urls ${url}`)).toMatchObject({ exitCode: 0 });
    machine.startMember(
      "m2",
      `${clientsAt("unix://DIR/client:1")} --listen-peer-urls=${url} --initial-advertise-peer-urls=${url} ` +
        `--initial-cluster=default=http://localhost:2380,m2=${url} --initial-cluster-state=existing`,
    );
    await eventually("m2 to have the key", WITHIN, async () =>
      (await machine.quorate(`get ${SECRET.key}`, "m2")).stdout.includes(SECRET.value),
    );
  });
});
