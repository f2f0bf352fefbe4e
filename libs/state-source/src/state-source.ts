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
  /** The cluster to read; `undefined`: the only one that answers. */
  readonly clusterId: bigint | undefined;
  readonly bytesPerSecondMax: number;
}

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
   * The status of all members that answer.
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
    const own = statuses.filter((status) => clusterId === undefined || status.clusterId === clusterId);
    const clusters = new Set(own.map((status) => status.clusterId));
    if (clusters.size > 1)
      throw new TwoClustersError(
        `Members of several clusters answer: ${[...clusters].map(hexId).join(", ")}`,
      );
    if (own.length > 0) return own;
    if (statuses.length === 0) throw new NoSourceError("No member of the cluster answers");
    throw new NoSourceError(
      `Only members of another cluster answer: ${[...new Set(statuses.map((status) => hexId(status.clusterId)))].join(", ")}`,
    );
  }

  /**
   * Opens a view of a member's state. Prefers followers, because a leader has more work, and among them the
   * one that is furthest ahead.
   *
   * @param members From a recent {@link survey}.
   * @param appliedIndex Members that have not applied this entry come last.
   * @throws {NoSourceError} No member can be read.
   * @throws {BusySourceError}
   */
  async open(
    members: readonly NodeStatus[],
    filter: RowFilter,
    appliedIndex = 0,
    bytesPerSecondMax = this.options.bytesPerSecondMax,
  ): Promise<OpenStateView> {
    const reasons: string[] = [];
    let isBusy = false;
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
      isBusy ||= response === "busy";
      reasons.push(`${hexId(member.memberId)} is ${response}`);
    }
    const unhealthy = members
      .filter((member) => !isHealthy(member))
      .map(({ memberId }) => `${hexId(memberId)} is not sound`);
    const text = `No member can be read from: ${[...reasons, ...unhealthy].join(", ")}`;
    throw isBusy ? new BusySourceError(text) : new NoSourceError(text);
  }

  /** HashKV of a member up to `revision`; `undefined` if it can't compute it or doesn't answer in time. */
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
   * Asks all members who the leader is, and returns those that answer, with their lineages. Asks again until
   * at least one does.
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
    const question = encodeNodeQuery({ kind: "backups", query });
    return new Promise((resolve) => {
      transport.request(
        subjects.node(member, "status"),
        question,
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

/** The readable members, the best first. Learners come last because they are usually behind. */
export function readableMembers(members: readonly NodeStatus[], wantedIndex = 0): NodeStatus[] {
  const rank = ({ memberId, leader, members: memberList, appliedIndex }: NodeStatus): number => {
    if (appliedIndex < wantedIndex) return 3;
    const ranks: ByRole<number> = { voter: leader === memberId ? 1 : 0, learner: 2 };
    return ranks[memberList.find(({ id }) => id === memberId)?.role ?? "voter"];
  };
  return members.filter(isHealthy).toSorted((a, b) => rank(a) - rank(b) || b.appliedIndex - a.appliedIndex);
}

function isHealthy({ memberId, repairing, alarms }: NodeStatus): boolean {
  return !repairing && !alarms.some((alarm) => alarm.type === "corrupt" && alarm.memberId === memberId);
}

/** No member can be read. The text says why, for each member. */
export class NoSourceError extends Error {
  override readonly name: string = "NoSourceError";
  readonly code = "no-source";
}

/** A member can be read once one of its other backups has ended. */
export class BusySourceError extends NoSourceError {
  override readonly name = "BusySourceError";
}

/** Members of two clusters answer under the same name. */
export class TwoClustersError extends Error {
  override readonly name = "TwoClustersError";
  readonly code = "two-clusters";
}
