import type { ServiceKind } from "./test-cluster";

/** A member that failures can happen to. The caller keeps track of its state. */
export interface ControlledMember {
  readonly name: string;
  /** `http://HOST:PORT` for etcd clients. */
  readonly clientEndpoint: string;
  readonly natsUrl: string;
  /** Set if the member consists of separate services. */
  readonly services?: ProcessGroup | undefined;
  /** Ends the member at once, also if it is paused or cut off. */
  kill(): Promise<void>;
  start(): Promise<void>;
  pause(): Promise<void>;
  unpause(): Promise<void>;
  /** Silences the member's broker, over which it reaches the others. */
  cutOff(): Promise<void>;
  reconnect(): Promise<void>;
}

/** A service that hasn't ended this long after SIGTERM is killed. */
export const STOP_GRACE_MS = 10_000;

/** One program, as a process of this machine or in a container. */
export interface ControlledProcess extends Pick<ControlledMember, "kill" | "start" | "pause" | "unpause"> {
  readonly kind: ServiceKind | "member";
  /** Where it serves `/readyz`. A broker has its NATS address here. */
  readonly url: string;
  stop(): Promise<void>;
}

/** A member that consists of a broker and other processes. A failure of the member leaves those alone that were stopped one by one. */
export class ProcessGroup implements ControlledMember {
  readonly clientEndpoint: string;
  readonly natsUrl: string;
  readonly #stopped = new Set<ControlledProcess>();

  constructor(
    readonly name: string,
    private readonly processes: readonly ControlledProcess[],
  ) {
    this.clientEndpoint = (this.find("member") ?? this.find("kv-gateway"))!.url;
    this.natsUrl = this.find("broker")!.url;
  }

  get services(): ProcessGroup | undefined {
    return this.find("member") === undefined ? this : undefined;
  }

  /** The services that run and have their broker. */
  get connected(): readonly ControlledProcess[] {
    return this.#broker === undefined ? [] : this.#running.filter(({ kind }) => kind !== "broker");
  }

  find(kind: ControlledProcess["kind"]): ControlledProcess | undefined {
    return this.processes.find((process) => process.kind === kind);
  }

  async stopService(kind: ServiceKind): Promise<void> {
    for (const process of this.#running.filter((each) => each.kind === kind)) {
      await process.stop();
      this.#stopped.add(process);
    }
  }

  /** Without a kind, it starts all that are stopped. */
  async startService(kind?: ServiceKind): Promise<void> {
    for (const process of [...this.#stopped].filter((each) => each.kind === (kind ?? each.kind))) {
      await process.start();
      this.#stopped.delete(process);
    }
  }

  async start(): Promise<void> {
    await Promise.all(this.#running.map((process) => process.start()));
  }

  async kill(): Promise<void> {
    await Promise.all(this.#running.map((process) => process.kill()));
  }

  async pause(): Promise<void> {
    await Promise.all(this.#running.map((process) => process.pause()));
  }

  async unpause(): Promise<void> {
    await Promise.all(this.#running.map((process) => process.unpause()));
  }

  async cutOff(): Promise<void> {
    await this.#broker?.pause();
  }

  async reconnect(): Promise<void> {
    await this.#broker?.unpause();
  }

  get #running(): ControlledProcess[] {
    return this.processes.filter((process) => !this.#stopped.has(process));
  }

  get #broker(): ControlledProcess | undefined {
    return this.#running.find(({ kind }) => kind === "broker");
  }
}
