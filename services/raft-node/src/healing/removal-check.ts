import type { MemberId } from "@quorate/raft";
import { askLeader, type PeerAccess } from "./ask-leader";

/** How long a member follows no leader before it asks, in milliseconds. */
const ALONE_MS = 10_000;

/**
 * Finds out that healing has removed this member while it was away. Raft doesn't tell a learner, which never campaigns, nor a voter
 * whose peers have other ids by now.
 */
export class RemovalCheck {
  #since: number;
  #receivedBytes = 0;
  #isClosed = false;

  constructor(
    private readonly options: { readonly memberId: MemberId; readonly clusterId: bigint },
    private readonly dependencies: PeerAccess & {
      readonly leader: () => MemberId | undefined;
      readonly receivedBytesOf: (member: MemberId) => number;
      readonly retire: (why: string) => void;
    },
  ) {
    this.#since = dependencies.clock.now();
  }

  tick(): void {
    const { clock, receivedBytesOf } = this.dependencies;
    const leader = this.dependencies.leader();
    const receivedBytes =
      leader === undefined || leader === this.options.memberId ? undefined : receivedBytesOf(leader);
    if (leader !== undefined && receivedBytes !== this.#receivedBytes) this.#since = clock.now();
    this.#receivedBytes = receivedBytes ?? 0;
    if (clock.now() - this.#since < ALONE_MS) return;
    this.#since = clock.now();
    void this.#ask();
  }

  close(): void {
    this.#isClosed = true;
  }

  async #ask(): Promise<void> {
    const { memberId: id, clusterId } = this.options;
    const verdict = await askLeader({ kind: "check", id, clusterId }, this.dependencies);
    if (verdict.kind !== "expired" || this.#isClosed) return;
    this.close();
    this.dependencies.retire("the leader has applied its removal");
  }
}
