/** Runs `quorate undelete` as a process. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect, createServer, type AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

import type { ProcessResult } from "../../../../harness/child-process";
import { nodeExecutable, serviceMain } from "../../../../harness/repository";

const COMMAND_MAX_MS = 300_000;
/**
 * How an object begins as protobuf, as JSON, and encrypted. The reads before the first write send none of
 * these.
 */
const VALUE_STARTS = ["k8s\0", '{"apiVersion"', "k8s:enc:"];

export interface Plan {
  readonly name: string;
  /** The values of `--confirm` that it demands. */
  readonly confirm: readonly string[];
  /** The keys that it creates or overwrites. */
  readonly written: readonly string[];
  /** The size of their values. */
  readonly bytes: number;
}

/** The harness's `run` keeps only the end of the output, and a plan has megabytes. */
export async function quorate(args: readonly string[], signal?: AbortSignal): Promise<ProcessResult> {
  const program = serviceMain("quorate", process.env["QUORATE_PROGRAM"]);
  const child = spawn(nodeExecutable, [program, ...args], {
    stdio: ["ignore", "pipe", "pipe"],
    timeout: COMMAND_MAX_MS,
    killSignal: "SIGKILL",
  });
  signal?.addEventListener("abort", () => child.kill("SIGKILL"));
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, "close")]);
  return { exitCode: child.exitCode, signal: child.signalCode, stdout, stderr };
}

/** Runs the command that an undo has printed as its reversal. None of its words needs quotes here. */
export function takeBack({ stderr }: ProcessResult): Promise<ProcessResult> {
  const words = /^To take this undo back: \S+ (.+)$/m.exec(stderr)?.[1];
  if (words === undefined) throw new Error(`The undo has printed no way to take it back:\n${stderr}`);
  return quorate(words.split(" "));
}

/** The undo of one namespace to one revision. */
export class UndoCommand {
  readonly #args: readonly string[];

  /**
   * @param address The `host:port` of the store.
   * @param flagsOfPast They choose the state to go back to.
   */
  constructor(
    private readonly address: string,
    namespace: string,
    flagsOfPast: readonly string[],
  ) {
    // The size of the plan must include the Secrets.
    this.#args = ["undelete", "--kubernetes-namespace", namespace, "--show-secrets", ...flagsOfPast];
  }

  async plan(): Promise<Plan> {
    const { exitCode, stdout, stderr } = await quorate([
      ...this.#args,
      "--endpoints",
      this.address,
      "-w",
      "json",
    ]);
    if (exitCode !== 0) throw new Error(`The dry run failed (${exitCode})\n${stderr}`);
    const {
      plan,
      confirm = [],
      keys,
    } = JSON.parse(stdout) as {
      readonly plan: string;
      readonly confirm?: readonly string[];
      readonly keys: readonly { action: string; kv: { key: string; value: string } }[];
    };
    const keyText = (key: string): string => Buffer.from(key, "base64").toString();
    const writes = keys.filter(({ action }) => action === "create" || action === "overwrite");
    return {
      name: plan,
      confirm,
      written: writes.map(({ kv }) => keyText(kv.key)),
      bytes: writes.reduce((sum, { kv }) => sum + Buffer.byteLength(kv.value, "base64"), 0),
    };
  }

  carryOut({ name, confirm }: Plan, address = this.address, signal?: AbortSignal): Promise<ProcessResult> {
    const flags = ["--yes", "--plan", name, ...confirm.map((word) => `--confirm=${word}`)];
    return quorate([...this.#args, "--endpoints", address, ...flags], signal);
  }

  /**
   * Kills the command when it has sent this share of the plan's bytes. A proxy counts them, so the point
   * doesn't depend on timing.
   */
  async interrupt(plan: Plan, share: number): Promise<ProcessResult> {
    const killer = new AbortController();
    let bytesLeft = share * plan.bytes;
    let isWriting = false;
    await using proxy = createServer((near) => {
      const far = connect(Number(this.address.split(":")[1]), "127.0.0.1");
      for (const socket of [near, far]) socket.setNoDelay(true).on("error", () => undefined);
      far.pipe(near);
      near.once("close", () => far.destroy());
      near.on("data", (bytes: Buffer) => {
        isWriting ||= VALUE_STARTS.some((start) => bytes.includes(start));
        if (isWriting) bytesLeft -= bytes.length;
        if (bytesLeft > 0) far.write(bytes);
        else killer.abort();
      });
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    return await this.carryOut(plan, `127.0.0.1:${(proxy.address() as AddressInfo).port}`, killer.signal);
  }
}
