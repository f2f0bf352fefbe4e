import type { MemberId } from "@quorate/raft";
import { queryLeader, type PeerAccess } from "./query-leader";

/** How long a member receives nothing from a leader before it asks whether it was removed. */
const LEADER_SILENCE_BEFORE_CHECK_MS = 10_000;

/**
 * Detects that healing has removed this member while it was down or cut off. Raft alone doesn't reveal the
 * removal to a learner, which never campaigns, or to a voter whose peers all have new ids by now.
 */
export class RemovalCheck {
  #lastContactAt: number;
  #bytesFromLeaderAtLastTick = 0;
  #isClosed = false;

  constructor(
    private readonly options: { readonly memberId: MemberId; readonly clusterId: bigint },
    private readonly dependencies: PeerAccess & {
      readonly leader: () => MemberId | undefined;
      readonly receivedBytesOf: (member: MemberId) => number;
      /** Called when the leader confirms that this member was removed, so that the process may exit. */
      readonly retire: (why: string) => void;
    },
  ) {
    this.#lastContactAt = dependencies.clock.now();
  }

  tick(): void {
    const { clock, receivedBytesOf } = this.dependencies;
    const leader = this.dependencies.leader();
    const receivedBytes =
      leader === undefined || leader === this.options.memberId ? undefined : receivedBytesOf(leader);
    if (leader !== undefined && receivedBytes !== this.#bytesFromLeaderAtLastTick)
      this.#lastContactAt = clock.now();
    this.#bytesFromLeaderAtLastTick = receivedBytes ?? 0;
    if (clock.now() - this.#lastContactAt < LEADER_SILENCE_BEFORE_CHECK_MS) return;
    this.#lastContactAt = clock.now();
    void this.#queryLeader();
  }

  close(): void {
    this.#isClosed = true;
  }

  async #queryLeader(): Promise<void> {
    const { memberId: id, clusterId } = this.options;
    const verdict = await queryLeader({ kind: "check", id, clusterId }, this.dependencies);
    if (verdict.kind !== "expired" || this.#isClosed) return;
    this.close();
    this.dependencies.retire("the leader has applied its removal");
  }
}
