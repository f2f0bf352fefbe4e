import { setImmediate as turn } from "node:timers/promises";
import { EMPTY_BYTES, pause, seededPrng, decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { BackupRepository, type BlobStore, type Manifest } from "@quorate/backup";
import { MetricRegistry, SILENT_LOGGER, type Span, type TraceContext, type Tracer } from "@quorate/telemetry";
import { MemoryBlobStore } from "../../../libs/backup/testing/memory-blob-store";
import { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import { BackupAgent, type AgentOptions } from "../src/agent";
import type { AgentStatus, BackupNotice } from "../src/agent-status";
import { cronSchedule } from "../src/cron-schedule";
import { CLUSTER, ScriptedCluster, SUBJECTS } from "./scripted-cluster";

/** 2026-11-23, a Monday, at noon. */
export const NOON = Date.UTC(2026, 10, 23, 12);
export const SECOND = 1000;
export const MINUTE = 60 * SECOND;

/**
 * Returns a tracer that records each span at its end, as `parent/name`, followed by `failed` after an error.
 */
function recordingTracer(ended: string[]): Tracer {
  const start = (name: string, parent: TraceContext | undefined): Span => {
    const path = `${parent === undefined ? "" : `${parent}/`}${name.replace("backup-agent ", "")}`;
    let outcome = "";
    return {
      context: path as TraceContext,
      setAttribute: () => undefined,
      fail: () => void (outcome = " failed"),
      end: () => void ended.push(`${path}${outcome}`),
    };
  };
  return { enabled: true, startRequest: start, startSpan: start };
}

/** One cluster with one store, and agents that a test starts and stops. */
export class TestBed {
  readonly time = new VirtualTime();
  readonly network = new MemoryNetwork({}, { clock: this.time, scheduler: this.time, prng: seededPrng(1) });
  readonly cluster = new ScriptedCluster(this.network, this.time);
  /** Error of the system time, in milliseconds. */
  aheadMs = 0;
  /** The step of virtual time while no agent is busy. An agent gets one response in each step. */
  idleStepMs = 500;
  readonly wall = { wallNow: () => NOON + this.aheadMs + this.time.now() };
  readonly store = new MemoryBlobStore(() => this.wall.wallNow());
  readonly events: string[] = [];
  readonly spans: string[] = [];
  readonly registry = new MetricRegistry();
  readonly client = this.network.connect("client");
  readonly #agents: BackupAgent[] = [];
  #idCounter = 0;

  constructor() {
    this.client.subscribe(SUBJECTS.backupEvent("*"), ({ payload }) => {
      this.events.push((JSON.parse(decodeUtf8(payload)) as { event: string }).event);
    });
  }

  start(name: string, options: Partial<AgentOptions> = {}, store: BlobStore = this.store): BackupAgent {
    const agent = new BackupAgent(
      {
        targetAddress: "/backups",
        host: name,
        name,
        cluster: CLUSTER,
        key: undefined,
        bytesPerSecondMax: 1 << 30,
        scratchDirectory: "/nowhere",
        lateAfterMs: 30 * MINUTE,
        schedules: {
          full: cronSchedule("0 3 * * *", "UTC"),
          incremental: cronSchedule("*/5 * * * *", "UTC"),
          verify: cronSchedule("off", "UTC"),
        },
        retention: { last: 100, hourly: 0, daily: 0, weekly: 0, monthly: 0 },
        ...options,
      },
      {
        subjects: SUBJECTS,
        clock: this.time,
        wall: this.wall,
        logger: SILENT_LOGGER,
        tracer: recordingTracer(this.spans),
        store,
        transport: this.network.connect(name),
        registry: this.registry,
        randomHex: (bytes) => (this.#idCounter += 1).toString(16).padStart(bytes * 2, "0"),
        randomTransferId: () => (this.#idCounter += 1),
      },
    );
    agent.start();
    this.#agents.push(agent);
    return agent;
  }

  /**
   * Advances the virtual time. It takes small steps while an agent works, so that answers come before their
   * deadlines.
   */
  async pass(ms: number, busyStepMs = 50): Promise<void> {
    for (const end = this.time.now() + ms; this.time.now() < end;) {
      const isBusy = this.#agents.some(({ running }) => running !== undefined);
      this.time.advance(Math.min(isBusy ? busyStepMs : this.idleStepMs, end - this.time.now()));
      await turn();
    }
  }

  async manifests(): Promise<readonly Manifest[]> {
    return (await new BackupRepository({ cluster: CLUSTER, key: undefined }, this).list()).manifests;
  }

  async backups(): Promise<string[]> {
    return (await this.manifests()).map(({ kind, revision }) => `${kind} ${revision}`);
  }

  async status(): Promise<AgentStatus | undefined> {
    let status: AgentStatus | undefined;
    this.client.request(SUBJECTS.api("backup", "status"), EMPTY_BYTES, { timeoutMs: 100 }, (result) => {
      if (result.kind === "answer") status = JSON.parse(decodeUtf8(result.payload)) as AgentStatus;
    });
    await this.pass(500);
    return status;
  }

  /** Passes the chunks on, each after `ms`. */
  async *slowed(content: AsyncIterable<Uint8Array>, ms: number): AsyncGenerator<Uint8Array> {
    for await (const chunk of content) {
      await pause(ms, this.time);
      yield chunk;
    }
  }

  /**
   * Requests a backup.
   *
   * @returns The notices received so far; it grows.
   */
  requestBackup(full: boolean, headers?: Record<string, string>, bytesPerSecond?: number): BackupNotice[] {
    return this.request({ full, bytesPerSecond }, headers);
  }

  request(body: object, headers?: Record<string, string>): BackupNotice[] {
    const notices: BackupNotice[] = [];
    this.client.subscribe("_INBOX.x.r.0", ({ payload }) =>
      notices.push(JSON.parse(decodeUtf8(payload)) as BackupNotice),
    );
    const request = utf8(JSON.stringify(body));
    this.client.publish(SUBJECTS.api("backup", "now"), request, { reply: "_INBOX.x.r.0", headers });
    return notices;
  }
}
