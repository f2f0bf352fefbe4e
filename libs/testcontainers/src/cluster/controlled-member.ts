import type { ServiceKind } from "./test-cluster";

/** A member into which a test can inject faults. The caller keeps track of its state. */
export interface ControlledMember {
  readonly name: string;
  /** `http://HOST:PORT` for etcd clients. */
  readonly clientEndpoint: string;
  readonly natsUrl: string;
  /** Set if the member consists of separate services. */
  readonly services?: ProcessGroup | undefined;
  /** Kills the member, even if it is paused or partitioned. */
  kill(): Promise<void>;
  start(): Promise<void>;
  pause(): Promise<void>;
  unpause(): Promise<void>;
  /** Partitions the member, by pausing the broker over which it reaches the others. */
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

/**
 * A member that consists of a broker and other processes. A fault of the whole member skips the services that
 * were stopped individually.
 */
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

  /** The running services, or none if their broker is stopped. */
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

  /** Starts the stopped service of this kind, or all stopped services without a kind. */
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
