import { existsSync, readFileSync } from "node:fs";
import { freeze } from "@quorate/testing";

import { ManagedProcess } from "../../harness/managed-process";
import { brokerOf, processTree } from "../../harness/process-tree";
import type { Host } from "../../faults/networks/test-network";

export interface Machine {
  readonly name: string;
  readonly ip: string;
  readonly host: Host;
  /** The data directory of its member or raft-node. */
  readonly disk: string;
  readonly site: "west" | "east";
}

/** The port of each service's health endpoints, in the order in which the manual upgrades the services. */
export const HEALTH_PORTS = {
  "nats-server": 8222,
  member: 2381,
  "raft-node": 2382,
  "watch-fanout": 2383,
  "kv-gateway": 2384,
  "backup-agent": 2385,
} as const;

export type Service = keyof typeof HEALTH_PORTS;

/** `TimeoutStopSec` of the systemd units. */
const STOP_MS = 60_000;
const PROBE_MS = 10_000;
/** The log lines with which a process reports a bug that it has survived. */
const SURVIVED_BUG = /.*has met a bug.*/g;

/** One service on one machine, as systemd would run it. */
export class Unit {
  readonly name: string;
  readonly #logPath: string;
  readonly #process: ManagedProcess;
  #logOffset = 0;

  /** @param command Called at each start, since the operator changes settings and installs builds. */
  constructor(
    readonly service: Service,
    readonly machine: Machine,
    private readonly command: () => readonly string[],
  ) {
    this.name = `${service}@${machine.name}`;
    this.#logPath = `${machine.disk}.${service}.log`;
    this.#process = new ManagedProcess({ command: [], logPath: this.#logPath });
  }

  get log(): string {
    return existsSync(this.#logPath) ? readFileSync(this.#logPath, "utf8") : "";
  }

  /**
   * Starts the service.
   *
   * @param flags Further flags, for this start only.
   */
  start(...flags: readonly string[]): void {
    // An agent's verifications come in bursts, which would otherwise compete with members of other machines.
    const priority = this.service === "backup-agent" ? ["nice"] : [];
    this.#process.replan({ command: this.machine.host.inside([...priority, ...this.command(), ...flags]) });
    this.#process.start();
  }

  async stop(): Promise<void> {
    const signal = this.service === "nats-server" ? "SIGUSR2" : "SIGTERM";
    if (!(await this.#process.stop({ signal, graceMs: STOP_MS })))
      throw new Error(`${this.name} did not stop within ${STOP_MS / 1000} s`);
  }

  async kill(): Promise<void> {
    // A member's broker would otherwise outlive it for a moment, and close its clients' connections
    // gracefully.
    const children = this.pause().slice(1);
    const ended = this.#process.kill();
    for (const pid of children.toReversed()) process.kill(pid, "SIGKILL");
    await ended;
  }

  /**
   * Freezes the process and its descendants, and returns their process ids.
   *
   * @returns The ids of the process and its descendants.
   */
  pause(): readonly number[] {
    const pids = this.#pids;
    for (const pid of pids) freeze(pid);
    return pids;
  }

  /** Freezes only one of a member's two processes. */
  pauseOnly(which: "member" | "broker"): void {
    const member = this.#process.pid!;
    freeze(which === "member" ? member : brokerOf(member)!);
  }

  signal(signal: "SIGCONT" | "SIGHUP"): void {
    for (const pid of this.#pids.toReversed()) process.kill(pid, signal);
  }

  /** @throws {Error} The service isn't ready. The message has its reason. */
  async checkReady(): Promise<true> {
    await this.fetchMonitoring(this.service === "nats-server" ? "healthz" : "readyz");
    return true;
  }

  /**
   * Fetches a monitoring endpoint of the service.
   *
   * @throws {Error} Its status isn't OK.
   */
  async fetchMonitoring(path: string): Promise<string> {
    const response = await fetch(`http://${this.machine.ip}:${HEALTH_PORTS[this.service]}/${path}`, {
      signal: AbortSignal.timeout(PROBE_MS),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${this.name} answers /${path} with ${response.status}: ${text}`);
    return text;
  }

  /** Returns the unrequested exits and the logged bugs since the last call. */
  takeCrashes(): string[] {
    const lines = this.log.slice(this.#logOffset);
    this.#logOffset += lines.length;
    return [
      ...this.#process.unrequestedExits
        .splice(0)
        .map((code) => `${this.name} exited with ${code ?? "a signal"}`),
      ...(lines.match(SURVIVED_BUG) ?? []).map((line) => `${this.name} logged ${line}`),
    ];
  }

  get #pids(): readonly number[] {
    const { pid } = this.#process;
    return pid === undefined ? [] : processTree(pid);
  }
}
