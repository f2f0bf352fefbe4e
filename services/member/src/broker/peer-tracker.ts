import { type Clock, type Timer, setAlignedInterval } from "@quorate/base";
import { socketPathOf, withoutZone } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";
import type { NodeMember } from "@quorate/wire";
import { membersToDial, type Identity } from "@quorate/lifecycle";

export interface PeerTrackerDependencies {
  /** The peer URLs at which this member runs now. */
  readonly peerUrls: readonly string[];
  /** Returns the member list, as this member has applied it. */
  readonly members: () => readonly Pick<NodeMember, "id" | "name" | "peerUrls">[];
  /** Lets the broker connect to these URLs, in addition to those that it knows. */
  readonly connect: (peerUrls: readonly string[]) => void;
  /**
   * Reports whether this member is the only one in its cluster. It is called with false at each check while
   * the member list has other members, including members that have not started yet. It is called with true
   * once they have all been removed.
   */
  readonly setAlone: (isAlone: boolean) => void;
  /** Writes the member's identity, which includes the peer URLs, to `member.json`. */
  readonly store: (identity: Identity) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "warn">;
}

const PEER_CHECK_INTERVAL_MS = 1000;
/**
 * The number of consecutive checks without another member after which this member counts as alone. The delay
 * lets the last removed member still connect and learn that it was removed.
 */
const CHECKS_UNTIL_ALONE = 3;

/**
 * Keeps track of the other members' peer URLs, as the applied member list has them. It passes the URLs to the
 * running broker, and stores them in `member.json` for the next start.
 *
 * Because the URLs come from the member list, members that have all moved find each other even if
 * `member.json` is out of date.
 */
export class PeerTracker implements Disposable {
  #storedIdentity: Identity;
  #isStoring = false;
  #hasLoggedStoreFailure = false;
  #consecutiveChecksAlone = 0;
  readonly #timer: Timer;

  /** @param storedIdentity What `member.json` holds now. */
  constructor(
    storedIdentity: Identity,
    private readonly dependencies: PeerTrackerDependencies,
  ) {
    this.#storedIdentity = storedIdentity;
    this.#timer = setAlignedInterval(dependencies.clock, PEER_CHECK_INTERVAL_MS, () => this.#check());
    this.#check();
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
  }

  #check(): void {
    const { members, connect, peerUrls } = this.dependencies;
    const allMembers = members();
    if (allMembers.length === 0) return; // a member that joins has not applied anything yet
    const hasOthers = allMembers.some(({ id }) => id !== this.#storedIdentity.memberId);
    this.#consecutiveChecksAlone = hasOthers ? 0 : this.#consecutiveChecksAlone + 1;
    if (hasOthers || this.#consecutiveChecksAlone >= CHECKS_UNTIL_ALONE)
      this.dependencies.setAlone(!hasOthers);
    const otherMembers = membersToDial(
      { id: this.#storedIdentity.memberId, peerUrls },
      allMembers,
      this.#storedIdentity.peers,
    );
    // A member without a name has never started. It isn't dialed, because it dials the others itself at its
    // first start.
    connect(usableUrls(otherMembers.filter(({ name }) => name !== "")));
    const peers = usableUrls(otherMembers);
    if (!this.#isStoring && peers.join() !== this.#storedIdentity.peers.join()) void this.#store(peers);
  }

  /**
   * Writes the peer URLs to `member.json`. Only one write runs at a time. If the write fails or is out of
   * date, the next check writes again.
   */
  async #store(peers: readonly string[]): Promise<void> {
    const identity = { ...this.#storedIdentity, peers };
    this.#isStoring = true;
    try {
      await this.dependencies.store(identity);
      this.#storedIdentity = identity;
      this.#hasLoggedStoreFailure = false;
    } catch (error) {
      if (!this.#hasLoggedStoreFailure)
        this.dependencies.logger.warn("cannot store the peer URLs of the members", { error });
      this.#hasLoggedStoreFailure = true;
    } finally {
      this.#isStoring = false;
    }
  }
}

function usableUrls(members: readonly Pick<NodeMember, "peerUrls">[]): string[] {
  return members.flatMap(({ peerUrls }) => peerUrls).filter(isUsableUrl);
}

/**
 * Whether a peer URL can be given to the broker as a route. `member update` accepts any text, and a broker
 * doesn't start with a route that it can't parse.
 */
export function isUsableUrl(url: string): boolean {
  return (
    (/^https?:\/\/(?:[\w.-]+|\[[\w.:%-]+\]):\d+\/?$/.test(url) && URL.canParse(withoutZone(url))) ||
    socketPathOf(url) !== undefined
  );
}
