import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { CapturedOutput } from "../harness/child-process";
import { shell, until } from "./shell";

/**
 * The address of the tests on the bridge between all machines. They are also the router and the name server.
 */
export const ROUTER = "10.99.0.1";
export const PAUSE_IMAGE = "docker.io/quorate/pause:nodes";

/** A machine with containerd and a kubelet, made of namespaces. See boot.sh. */
export class Machine {
  readonly name: string;
  readonly address: string;
  readonly disk: string;
  readonly #pods: string;
  #process: ChildProcess | undefined;

  constructor(number: number, directory: string) {
    this.name = `node${number}`;
    this.address = `10.99.0.${10 + number}`;
    this.disk = join(directory, this.name);
    this.#pods = `10.244.${number}.0/24`;
    const ipam = {
      type: "host-local",
      dataDir: "/run/ipam",
      subnet: this.#pods,
      routes: [{ dst: "0.0.0.0/0" }],
    };
    const files = {
      "etc/hosts": `127.0.0.1 localhost\n${this.address} ${this.name}\n`,
      "etc/resolv.conf": "",
      "etc/machine-id": `${number}\n`.padStart(33, "0"),
      "own/cni/net.d/pods.conf": JSON.stringify({ cniVersion: "1.0.0", name: "pods", type: "ptp", ipam }),
      "containerd.toml": `version = 2
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "${PAUSE_IMAGE}"
        cni.bin_dir = "/usr/lib/cni"
        disable_apparmor = true
        restrict_oom_score_adj = true`,
    };
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(this.disk, path)), { recursive: true });
      writeFileSync(join(this.disk, path), text);
    }
  }

  async powerOn(): Promise<void> {
    const { name, address } = this;
    await shell(`
      ip netns add ${name}
      ip link add ${name} master lan up type veth peer name eth0 netns ${name}
      ip -n ${name} address add ${address}/24 dev eth0
      for link in lo eth0; do ip -n ${name} link set $link up; done
      ip -n ${name} route add default via ${ROUTER}
      ip route replace ${this.#pods} via ${address}`);
    const child = (this.#process = spawn(join(__dirname, "boot.sh"), [name, this.disk]));
    const output = new CapturedOutput(child);
    const hasBooted = (): boolean => readFileSync(`/proc/${this.#init}/comm`, "utf8") === "catatonit\n";
    await until(`${name} to boot`, () => child.exitCode !== null || hasBooted());
    if (child.exitCode !== null) throw new Error(`${name} can't boot: ${output.stderr}`);
    await until(`containerd on ${name}`, () => this.shell("ctr version"));
  }

  /**
   * The cable goes first, so that no peer hears of the end. Unlike a real power cut, this loses no unsynced
   * writes.
   */
  async powerOff(): Promise<void> {
    if (this.#process === undefined) return;
    await shell(`ip link delete ${this.name}; ip netns delete ${this.name}`);
    if (this.#process.exitCode === null) {
      process.kill(this.#init, "SIGKILL");
      await once(this.#process, "exit");
    }
    this.#process = undefined;
  }

  shell(lines: string, input?: string): Promise<string> {
    return shell(lines, input, ["nsenter", "--all", `--target=${this.#init}`]);
  }

  /** Reads a file below /etc/kubernetes. */
  read(path: string): Buffer {
    return readFileSync(join(this.disk, "own/kubernetes", path));
  }

  get #init(): number {
    const { pid } = this.#process!;
    const child = parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"));
    if (Number.isNaN(child)) throw new Error(`${this.name} has no first process`);
    return child;
  }
}
