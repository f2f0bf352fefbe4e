import { EMPTY_BYTES } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import {
  chainChunk,
  decodeBackupRequest,
  decodeMaintenanceRequest,
  decodeNodeQuery,
  encodeLeaderNotice,
  encodeNodeResponse,
  encodeSnapshotChunk,
  encodeSnapshotGone,
  encodeSnapshotRows,
  ResponseEncoder,
  Subjects,
  type LeaderNotice,
  type NodeStatus,
} from "@quorate/wire";
import type { ScriptedMemory } from "../../../services/backup-agent/testing/scripted-memory";
import { toSnapshotRows } from "./rows";
import type { State } from "./truth";

/** The name of every simulated cluster. */
export const CLUSTER = "c";
export const SUBJECTS = new Subjects(parseClusterName(CLUSTER));

/** What the agents of a site can learn from its members. */
export interface MemberViews {
  readonly members: readonly MemberId[];
  /** The members, and those that a partition hides. */
  readonly voters: readonly MemberId[];
  readonly leader: MemberId | undefined;
  readonly memory: ScriptedMemory;
  /** Counts the starts of the members on the same data. */
  readonly incarnation: number;
  /** The members have log entries that they have not applied yet. */
  readonly isReplaying: boolean;
  /** The members that serve too many other backups. */
  readonly busy: ReadonlySet<MemberId>;
  /** Is called with the status report that an agent sends to the first member. */
  onStatusReport(json: string): void;
  /** `undefined`: the member doesn't answer. */
  stateOf(member: MemberId): State | undefined;
  /** Is called with each state that a member sends to an agent. */
  onStateSent(state: State): void;
}

/** Answers the requests of agents to one member, in the real wire format. */
export function serveMember(member: MemberId, transport: Transport, views: MemberViews): void {
  const serve = (
    subject: string,
    respond: (state: State, payload: Uint8Array) => Uint8Array | undefined,
  ): void => {
    transport.subscribe(subject, ({ payload, reply }) => {
      const state = views.stateOf(member);
      const bytes = state && respond(state, payload);
      if (bytes && reply !== undefined) transport.publish(reply, bytes);
    });
  };
  transport.subscribe(SUBJECTS.leader, ({ payload }) => {
    const lineage = payload.length === 0 ? views.stateOf(member)?.timeline.lineage : undefined;
    const notice = { sender: member, term: 1, leader: views.leader, member: undefined, lineage };
    if (lineage !== undefined) transport.publish(SUBJECTS.leader, encodeLeaderNotice(notice as LeaderNotice));
  });
  serve(SUBJECTS.node(member, "status"), (state, payload) => {
    const question = decodeNodeQuery(Uint8Array.from(payload));
    if (question.kind !== "leave-note") return views.memory.respond(payload, statusOf(member, state, views));
    if (member === views.members[0]) views.onStatusReport(question.note.json);
    return undefined;
  });
  serve(SUBJECTS.node(member, "maintenance"), ({ timeline, last, compactRevision }, payload) => {
    const { query: request } = decodeMaintenanceRequest(Uint8Array.from(payload));
    const requestedRevision = request.kind === "hash-kv" ? request.revision : 0;
    const { revision, id } = timeline.writeAt(Math.min(requestedRevision || Infinity, last.revision));
    const encoder = new ResponseEncoder({ clusterId: timeline.lineage.clusterId, memberId: member });
    const hash = { revision, hash: id, compactRevision, upTo: revision };
    const bytes = encoder.hashKv(hash as Parameters<ResponseEncoder["hashKv"]>[0], 1);
    return encodeNodeResponse({ kind: "results", results: [{ ok: true, bytes }] });
  });
  serve(SUBJECTS.node(member, "backup"), (state, payload) => {
    const request = decodeBackupRequest(Uint8Array.from(payload));
    if (request.kind === "close") return undefined;
    const { transfer, sequence, since } = request;
    if (sequence > 0 || views.busy.has(member)) return encodeSnapshotGone(transfer, sequence);
    views.onStateSent(state);
    const columns = toSnapshotRows(state, since);
    const rows = encodeSnapshotRows(columns);
    const summary = {
      ...{ rows: columns.flatMap(({ keys }) => keys).length, bytes: rows.length },
      ...{ index: state.index, term: 1, revision: state.last.revision, effectHash: state.last.id },
    };
    return encodeSnapshotChunk({ transfer, sequence, rows, chain: chainChunk(EMPTY_BYTES, rows), summary });
  });
}

function statusOf(memberId: MemberId, state: State, views: MemberViews): NodeStatus {
  const { timeline, last, index, compactRevision } = state;
  const { voters, leader, incarnation, isReplaying } = views;
  const lastIndex = isReplaying ? timeline.state.index : index;
  return {
    ...{ clusterId: timeline.lineage.clusterId, memberId, revision: last.revision, compactRevision, leader },
    ...{ term: 1, lastIndex, commitIndex: index, appliedIndex: index, effectHash: last.id },
    ...{ incarnation, dbSizeBytes: 0, storedBytes: 0, quotaBytes: 0, alarms: [], unsafeOptions: [] },
    ...{ repairing: false, version: "0.1.0", clusterVersion: 2, clusterVersionMax: 2 },
    members: voters.map((id) => ({ id, name: `n${id}`, peerUrls: [], clientUrls: [], role: "voter" })),
    integrity: { stateScrubs: 0, logScrubs: 0, hashChecks: 0 },
  } as unknown as NodeStatus;
}
