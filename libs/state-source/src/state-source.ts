import { type Clock, EMPTY_BYTES, hexId, pause } from "@quorate/base";
import { etcdserverpb, tryDecode } from "@quorate/protocol";
import type { ByRole } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import {
  decodeLeaderNotice,
  decodeStatusWithBackups,
  encodeNodeQuery,
  encodeMaintenanceRequest,
  type LeaderNotice,
  type NodeStatus,
  type StatusWithBackups,
  type Subjects,
  decodeHashResponse,
} from "@quorate/wire";
import { StateChunks, type StateChunksOptions } from "./state-chunks";

export interface StateSourceOptions {
  /**
   * The id of the cluster to read. If `undefined`, exactly one cluster must respond, and that cluster is
   * read.
   */
  readonly clusterId: bigint | undefined;
  readonly bytesPerSecondMax: number;
}

/** Restricts a transfer to the changes after a revision and a log index. */
export type RowFilter = Pick<StateChunksOptions, "since" | "sinceIndex">;

/** An open view of a member's state. Must be closed. */
export interface OpenStateView extends Disposable {
  /** The member's status just before the view was opened. */
  readonly member: NodeStatus;
  readonly chunks: StateChunks;
}

/** How long to wait for responses to a request to all members. */
const DISCOVERY_WAIT_MS = 300;
const DISCOVERY_ATTEMPTS_MAX = 10;
const STATUS_TIMEOUT_MS = 1000;
const TRANSFER_OPTIONS = { windowChunks: 4, retryAfterMs: 2000, giveUpMs: 15_000 };

/** Finds the members of a cluster and reads the state of the most suitable one. */
export class StateSource {
  constructor(
    private readonly options: StateSourceOptions,
    private readonly dependencies: {
      readonly transport: Transport;
      readonly subjects: Subjects;
      readonly clock: Clock;
      /** Returns 53 random bits. */
      readonly randomTransferId: () => number;
    },
  ) {}

  /**
   * Discovers the cluster's members, and returns the status of each member that responds.
   *
   * @throws {NoSourceError} No member answers.
   * @throws {TwoClustersError}
   */
  async survey(): Promise<readonly (StatusWithBackups & Pick<LeaderNotice, "lineage">)[]> {
    const responses = await Promise.all(
      [...(await this.#discoverMembers())].map(async ([id, lineage]) => {
        const status = await this.status(id);
        return status !== undefined && lineage?.clusterId === status.clusterId
          ? { ...status, lineage }
          : status;
      }),
    );
    const { clusterId } = this.options;
    const statuses = responses.filter((status) => status !== undefined);
    const targetClusterStatuses = statuses.filter(
      (status) => clusterId === undefined || status.clusterId === clusterId,
    );
    const clusterIds = new Set(targetClusterStatuses.map((status) => status.clusterId));
    if (clusterIds.size > 1)
      throw new TwoClustersError(
        `Members of several clusters answer: ${[...clusterIds].map(hexId).join(", ")}`,
      );
    if (targetClusterStatuses.length > 0) return targetClusterStatuses;
    if (statuses.length === 0) throw new NoSourceError("No member of the cluster answers");
    throw new NoSourceError(
      `Only members of another cluster answer: ${[...new Set(statuses.map((status) => hexId(status.clusterId)))].join(", ")}`,
    );
  }

  /**
   * Opens a view of a member's state. Prefers followers, because a leader has more work, and among the
   * followers the one with the highest applied index.
   *
   * @param members The statuses from a recent {@link survey}.
   * @param appliedIndex Members that have not applied this log index are tried last.
   * @throws {NoSourceError} No member can be read.
   * @throws {BusySourceError} No member can be read, and at least one has too many open views.
   */
  async open(
    members: readonly NodeStatus[],
    filter: RowFilter,
    appliedIndex = 0,
    bytesPerSecondMax = this.options.bytesPerSecondMax,
  ): Promise<OpenStateView> {
    if (members.length > 0 && members.every((member) => isDisputed(member, members)))
      throw new NoSourceError(
        "No member can be read from: their data differ, and it is unknown whose are corrupt (the alarm CORRUPT names member 0)",
      );
    const failureReasons: string[] = [];
    let isAnyMemberBusy = false;
    for (const member of readableMembers(members, appliedIndex)) {
      const transfer = this.dependencies.randomTransferId();
      const options = {
        ...TRANSFER_OPTIONS,
        bytesPerSecondMax,
        member: member.memberId,
        transfer,
        ...filter,
      };
      const chunks = new StateChunks(options, this.dependencies);
      const response = await chunks.open();
      if (response === "open") return { member, chunks, [Symbol.dispose]: () => chunks[Symbol.dispose]() };
      chunks[Symbol.dispose]();
      isAnyMemberBusy ||= response === "busy";
      failureReasons.push(`${hexId(member.memberId)} is ${response}`);
    }
    const unhealthyReasons = members
      .filter((member) => !isHealthy(member, members))
      .map(({ memberId }) => `${hexId(memberId)} is not sound`);
    const message = `No member can be read from: ${[...failureReasons, ...unhealthyReasons].join(", ")}`;
    throw isAnyMemberBusy ? new BusySourceError(message) : new NoSourceError(message);
  }

  /**
   * Requests a member's HashKV up to `revision`. Resolves to `undefined` if the member can't compute the hash
   * or doesn't respond in time.
   */
  hashKv(
    member: MemberId,
    revision: number,
    timeoutMs: number,
  ): Promise<ReturnType<typeof decodeHashResponse>> {
    const { transport, subjects } = this.dependencies;
    const bytes = etcdserverpb.HashKVRequest.encode({ revision }).finish();
    const request = encodeMaintenanceRequest({ kind: "hash-kv", bytes }, timeoutMs);
    return new Promise((resolve) => {
      transport.request(subjects.node(member, "maintenance"), request, { timeoutMs }, (result) => {
        resolve(result.kind === "answer" ? tryDecode(decodeHashResponse, result.payload) : undefined);
      });
    });
  }

  /**
   * Broadcasts a "who is the leader" query until at least one member responds. Returns the responding
   * members, each with its lineage (the identity of its cluster and of the clusters that this cluster
   * replaces).
   */
  async #discoverMembers(): Promise<ReadonlyMap<MemberId, LeaderNotice["lineage"]>> {
    const { transport, subjects, clock } = this.dependencies;
    const lineagesByMember = new Map<MemberId, LeaderNotice["lineage"]>();
    const subscription = transport.subscribe(subjects.leader, ({ payload }) => {
      const notice = payload.length > 0 ? tryDecode(decodeLeaderNotice, payload) : undefined;
      if (notice !== undefined) lineagesByMember.set(notice.sender, notice.lineage);
    });
    try {
      for (
        let attempts = 0;
        attempts < DISCOVERY_ATTEMPTS_MAX && lineagesByMember.size === 0;
        attempts += 1
      ) {
        transport.publish(subjects.leader, EMPTY_BYTES);
        await pause(DISCOVERY_WAIT_MS, clock);
      }
    } finally {
      subscription.unsubscribe();
    }
    return lineagesByMember;
  }

  /**
   * Requests a member's status.
   *
   * @param query A `BackupMemoryQuery` of libs/backup, in JSON.
   * @returns `undefined` if the member doesn't respond.
   */
  status(member: MemberId, query = "{}"): Promise<StatusWithBackups | undefined> {
    const { transport, subjects } = this.dependencies;
    const request = encodeNodeQuery({ kind: "backups", query });
    return new Promise((resolve) => {
      transport.request(
        subjects.node(member, "status"),
        request,
        { timeoutMs: STATUS_TIMEOUT_MS },
        (result) => {
          resolve(
            result.kind === "answer"
              ? tryDecode(decodeStatusWithBackups, Uint8Array.from(result.payload))
              : undefined,
          );
        },
      );
    });
  }
}

/**
 * Returns the healthy members, ordered by how suitable they are to read from. Learners come after voters
 * because they usually lag.
 */
export function readableMembers(members: readonly NodeStatus[], requiredAppliedIndex = 0): NodeStatus[] {
  const preferenceRank = ({ memberId, leader, members: memberList, appliedIndex }: NodeStatus): number => {
    if (appliedIndex < requiredAppliedIndex) return 3;
    const rankByRole: ByRole<number> = { voter: leader === memberId ? 1 : 0, learner: 2 };
    return rankByRole[memberList.find(({ id }) => id === memberId)?.role ?? "voter"];
  };
  return members
    .filter((member) => isHealthy(member, members))
    .toSorted((a, b) => preferenceRank(a) - preferenceRank(b) || b.appliedIndex - a.appliedIndex);
}

function isHealthy(member: NodeStatus, members: readonly NodeStatus[]): boolean {
  return !member.repairing && !hasCorruptAlarm(member, member.memberId) && !isDisputed(member, members);
}

/**
 * Returns true if the members' data differ, and no majority has decided whose are corrupt. The alarm CORRUPT
 * then names member 0. A lagging member may not have applied the alarm yet, so it also counts if a member
 * that is further ahead has it.
 */
function isDisputed({ appliedIndex }: NodeStatus, members: readonly NodeStatus[]): boolean {
  return members.some((other) => other.appliedIndex >= appliedIndex && hasCorruptAlarm(other, 0n));
}

function hasCorruptAlarm({ alarms }: NodeStatus, memberId: bigint): boolean {
  return alarms.some((alarm) => alarm.type === "corrupt" && alarm.memberId === memberId);
}

/** No member can be read. The text says why, for each member. */
export class NoSourceError extends Error {
  override readonly name: string = "NoSourceError";
  readonly code = "no-source";
}

/** No member can be read now, but a busy member can be read once one of its other backups has ended. */
export class BusySourceError extends NoSourceError {
  override readonly name = "BusySourceError";
}

/** Members of two different clusters respond under the same cluster name. */
export class TwoClustersError extends Error {
  override readonly name = "TwoClustersError";
  readonly code = "two-clusters";
}
