import { EMPTY_BYTES, utf8, writeUint64, type Clock } from "@quorate/base";
import type { Lineage } from "@quorate/lineage";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import type { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import type { Transport } from "@quorate/transport";
import {
  chainChunk,
  decodeBackupRequest,
  encodeLeaderNotice,
  encodeNodeStatus,
  encodeNodeResponse,
  encodeSnapshotChunk,
  encodeSnapshotGone,
  encodeSnapshotRows,
  ResponseEncoder,
  Subjects,
  type ColumnRows,
  type LeaderNotice,
  type NodeStatus,
} from "@quorate/wire";
import { ScriptedMemory } from "./scripted-memory";

export const CLUSTER = "c";
export const SUBJECTS = new Subjects(parseClusterName(CLUSTER));
const MEMBERS = [1n, 2n, 3n] as readonly bigint[] as readonly MemberId[];
const APPLIED_BYTES = 36;
/** Members drop a state that nobody read from for this long, in milliseconds. */
const IDLE_MS = 30_000;
/** HashKV of all members. */
export const HASH = 77;

type OpenState = Pick<ScriptedCluster, "appliedIndex" | "rows" | "revision" | "compactRevision"> & {
  readonly events: ColumnRows;
};

/** A cluster of three fake members with the same rows. Member 1 is the leader. */
export class ScriptedCluster {
  revision = 5;
  compactRevision = -1;
  clusterId = 0xc1n;
  ancestors: Lineage["ancestors"] = [];
  origin: Lineage["origin"];
  appliedIndex = 10;
  /** The end of all logs, if they have entries that nobody has applied. */
  lastIndex = 0;
  hasLeader = true;
  /** What all members remember for backups. `undefined`: they don't report it. */
  memory: ScriptedMemory | undefined = new ScriptedMemory();
  /** The revisions to which the cluster has gone back. Each rollback changes the events after it. */
  readonly rollbacks: number[] = [];
  /** Rows of `meta` and `lease`, beside the position. */
  rows: readonly ColumnRows[] = [];
  /** Members that stay at an earlier state. */
  readonly lagging = new Map<bigint, Pick<ScriptedCluster, "appliedIndex" | "rows">>();
  /** Members that stop a backup after its first chunk. */
  readonly breaking = new Set<bigint>();
  /** Members that serve too many other backups. */
  readonly busy = new Set<bigint>();
  /** Members that don't answer. */
  readonly unresponsive = new Set<bigint>();
  /** Sizes of the stored values. Each is sent in a chunk of its own. */
  values: readonly number[] = [1];
  /** The size that each backup claims to have. */
  rowBytes = 50;
  /** The size of the store. */
  storedBytes = 0;
  /** Time until each chunk of a full backup is sent, in milliseconds. */
  fullDelayMs = 0;
  /** Time that a hash takes, in milliseconds. */
  hashMs = 0;
  readonly opened: { readonly member: bigint; readonly since: number }[] = [];
  /** The state that each transfer has opened. */
  readonly #states = new Map<number, OpenState>();
  readonly #readAt = new Map<number, number>();

  constructor(
    network: MemoryNetwork,
    private readonly clock: Clock,
  ) {
    this.memory?.start(0);
    for (const member of MEMBERS) this.#serve(member, network.connect(`n${member}`));
  }

  #serve(member: MemberId, transport: Transport): void {
    const isUnresponsive = (): boolean => this.unresponsive.has(member);
    transport.subscribe(SUBJECTS.leader, ({ payload }) => {
      const lineage: Lineage = { clusterId: this.clusterId, ancestors: this.ancestors, origin: this.origin };
      const notice = { sender: member, term: 1, leader: MEMBERS[0], member: undefined, lineage };
      if (payload.length === 0 && !isUnresponsive())
        transport.publish(SUBJECTS.leader, encodeLeaderNotice(notice as LeaderNotice));
    });
    transport.subscribe(SUBJECTS.node(member, "status"), ({ payload, reply }) => {
      if (reply === undefined || isUnresponsive()) return;
      const status = this.#status(member);
      transport.publish(reply, this.memory?.respond(payload, status) ?? encodeNodeStatus(status));
    });
    transport.subscribe(SUBJECTS.node(member, "maintenance"), ({ reply }) => {
      const { clusterId, revision, compactRevision } = this;
      const hashResult = { revision, hash: HASH, compactRevision, upTo: revision };
      const encoder = new ResponseEncoder({ clusterId, memberId: member });
      const bytes = encoder.hashKv(hashResult as Parameters<ResponseEncoder["hashKv"]>[0], 1);
      const response = encodeNodeResponse({ kind: "results", results: [{ ok: true, bytes }] });
      this.clock.setTimer(this.hashMs, () => transport.publish(reply!, response));
    });
    transport.subscribe(SUBJECTS.node(member, "backup"), ({ payload, reply }) => {
      const request = decodeBackupRequest(Uint8Array.from(payload));
      if (isUnresponsive() || request.kind === "close") return;
      const { transfer, sequence, since } = request;
      if (this.busy.has(member)) return transport.publish(reply!, encodeSnapshotGone(transfer, sequence));
      if (sequence === 0) {
        this.opened.push({ member, since });
        const { appliedIndex, rows } = this.lagging.get(member) ?? this;
        const { revision, compactRevision } = this;
        this.#states.set(transfer, {
          appliedIndex,
          rows,
          revision,
          compactRevision,
          events: this.#events(since),
        });
      }
      const idleMs = this.clock.now() - (this.#readAt.get(transfer) ?? this.clock.now());
      this.#readAt.set(transfer, idleMs > IDLE_MS ? -Infinity : this.clock.now());
      const isBroken = idleMs > IDLE_MS || (sequence > 0 && this.breaking.has(member));
      const response = isBroken ? encodeSnapshotGone(transfer, sequence) : this.#chunk(transfer, sequence);
      if (since > 0 || this.fullDelayMs === 0) transport.publish(reply!, response);
      else this.clock.setTimer(this.fullDelayMs, () => transport.publish(reply!, response));
    });
  }

  /** Only the first and the last revision that are asked for have an event: a put of the key `k`. */
  #events(since: number): ColumnRows {
    const revisions = [...new Set([since === 0 ? this.revision : since + 1, this.revision])];
    const inRange = revisions.filter(
      (revision) => revision > since && revision <= this.revision && revision > 1,
    );
    const keys = inRange.map((revision) => {
      const key = new Uint8Array(8);
      writeUint64(key, 0, revision);
      return key;
    });
    const valueOf = (revision: number): number => this.rollbacks.filter((to) => to < revision).length;
    return {
      column: "event",
      keys,
      values: inRange.map((revision) => Uint8Array.of(2, 10, 1, 107, 1, 1, valueOf(revision))),
    };
  }

  #chunk(transfer: number, sequence: number): Uint8Array {
    const { appliedIndex, rows: others, revision, compactRevision, events } = this.#states.get(transfer)!;
    const applied = new Uint8Array(APPLIED_BYTES);
    [appliedIndex, 1, revision, compactRevision + 1].forEach((value, index) =>
      writeUint64(applied, index * 8, value),
    );
    const parts = [
      encodeSnapshotRows([{ column: "meta", keys: [utf8("applied")], values: [applied] }, ...others]),
      ...this.values.map((bytes, index) =>
        encodeSnapshotRows([
          { column: "latest", keys: [utf8(`k${index}`)], values: [new Uint8Array(bytes)] },
          ...(index === this.values.length - 1 ? [events] : []),
        ]),
      ),
    ];
    const rows = parts[sequence];
    if (rows === undefined) return encodeSnapshotGone(transfer, sequence);
    const chain = parts
      .slice(0, sequence + 1)
      .reduce((before, part) => chainChunk(before, part), EMPTY_BYTES);
    const summary = {
      rows: parts.length + [...others, events].flatMap(({ keys }) => keys).length,
      bytes: this.rowBytes,
      index: appliedIndex,
      term: 1,
      revision,
      effectHash: 0,
    };
    return encodeSnapshotChunk({
      transfer,
      sequence,
      rows,
      chain,
      summary: sequence === parts.length - 1 ? summary : undefined,
    });
  }

  #status(memberId: MemberId): NodeStatus {
    const { clusterId, revision, compactRevision } = this;
    const { appliedIndex } = this.lagging.get(memberId) ?? this;
    return {
      clusterId,
      memberId,
      revision,
      compactRevision,
      leader: this.hasLeader ? MEMBERS[0] : undefined,
      term: 1,
      lastIndex: Math.max(appliedIndex, this.lastIndex),
      commitIndex: appliedIndex,
      appliedIndex,
      effectHash: 0,
      incarnation: 1,
      dbSizeBytes: 0,
      storedBytes: this.storedBytes,
      quotaBytes: 0,
      alarms: [],
      unsafeOptions: [],
      repairing: false,
      version: "0.1.0",
      clusterVersion: 2,
      clusterVersionMax: 2,
      members: MEMBERS.map((id) => ({ id, name: `n${id}`, peerUrls: [], clientUrls: [], role: "voter" })),
      integrity: { stateScrubs: 0, logScrubs: 0, hashChecks: 0 },
    } as unknown as NodeStatus;
  }
}
