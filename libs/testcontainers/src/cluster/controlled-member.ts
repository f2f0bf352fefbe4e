import type { ServiceKind } from "./test-cluster";

/** A member into which a test can inject faults. The caller tracks which fault is in effect. */
export interface ControlledMember {
  readonly name: string;
  /** `http://HOST:PORT` for etcd clients. */
  readonly clientEndpoint: string;
  readonly natsUrl: string;
  /** The member's processes, if the member consists of separate services. */
  readonly services?: ProcessGroup | undefined;
  /** Kills the member, even if it is paused or partitioned. */
  kill(): Promise<void>;
  start(): Promise<void>;
  pause(): Promise<void>;
  unpause(): Promise<void>;
  /** Partitions the member from the other members, by pausing its NATS broker. */
  cutOff(): Promise<void>;
  reconnect(): Promise<void>;
}

/** A service that hasn't ended this long after SIGTERM is killed. */
export const STOP_GRACE_MS = 10_000;

/** One program, as a process of this machine or in a container. */
export interface ControlledProcess extends Pick<ControlledMember, "kill" | "start" | "pause" | "unpause"> {
  readonly kind: ServiceKind | "member";
  /** The URL at which the process serves `/readyz`. For a broker, this is the NATS URL instead. */
  readonly url: string;
  stop(): Promise<void>;
}

/**
 * A member that consists of a broker and other processes. A fault that is injected into the whole member
 * doesn't affect the services that `stopService` has stopped.
 */
export class ProcessGroup implements ControlledMember {
  readonly clientEndpoint: string;
  readonly natsUrl: string;
  readonly #stoppedProcesses = new Set<ControlledProcess>();

  constructor(
    readonly name: string,
    private readonly processes: readonly ControlledProcess[],
  ) {
    this.clientEndpoint = (this.find("member") ?? this.find("kv-gateway"))!.url;
    this.natsUrl = this.find("broker")!.url;
  }

  /** This group, if it consists of separate services; `undefined` if one `member` process runs them all. */
  get services(): ProcessGroup | undefined {
    return this.find("member") === undefined ? this : undefined;
  }

  /**
   * The running services other than the broker. Empty if the broker is stopped, because the services are then
   * disconnected.
   */
  get connected(): readonly ControlledProcess[] {
    return this.#runningBroker === undefined
      ? []
      : this.#runningProcesses.filter(({ kind }) => kind !== "broker");
  }

  find(kind: ControlledProcess["kind"]): ControlledProcess | undefined {
    return this.processes.find((process) => process.kind === kind);
  }

  async stopService(kind: ServiceKind): Promise<void> {
    for (const process of this.#runningProcesses.filter((candidate) => candidate.kind === kind)) {
      await process.stop();
      this.#stoppedProcesses.add(process);
    }
  }

  /** Starts the stopped service of this kind. If `kind` is omitted, starts all stopped services. */
  async startService(kind?: ServiceKind): Promise<void> {
    for (const process of [...this.#stoppedProcesses].filter(
      (candidate) => candidate.kind === (kind ?? candidate.kind),
    )) {
      await process.start();
      this.#stoppedProcesses.delete(process);
    }
  }

  async start(): Promise<void> {
    await Promise.all(this.#runningProcesses.map((process) => process.start()));
  }

  async kill(): Promise<void> {
    await Promise.all(this.#runningProcesses.map((process) => process.kill()));
  }

  async pause(): Promise<void> {
    await Promise.all(this.#runningProcesses.map((process) => process.pause()));
  }

  async unpause(): Promise<void> {
    await Promise.all(this.#runningProcesses.map((process) => process.unpause()));
  }

  async cutOff(): Promise<void> {
    await this.#runningBroker?.pause();
  }

  async reconnect(): Promise<void> {
    await this.#runningBroker?.unpause();
  }

  get #runningProcesses(): ControlledProcess[] {
    return this.processes.filter((process) => !this.#stoppedProcesses.has(process));
  }

  get #runningBroker(): ControlledProcess | undefined {
    return this.#runningProcesses.find(({ kind }) => kind === "broker");
  }
}
