import { type Clock, type Timer, setAlignedInterval } from "@quorate/base";
import { socketPathOf, withoutZone } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";
import type { NodeMember } from "@quorate/wire";
import { membersToDial, type Identity } from "@quorate/lifecycle";

export interface PeerTrackerDependencies {
  /** Where this member runs now. */
  readonly peerUrls: readonly string[];
  /** The members as this one has applied them. */
  readonly members: () => readonly Pick<NodeMember, "id" | "name" | "peerUrls">[];
  /** Lets the broker connect to these URLs, in addition to those that it knows. */
  readonly connect: (peerUrls: readonly string[]) => void;
  /**
   * Called with false at each check while the cluster has other members, even ones that have not started yet,
   * and with true once they are gone.
   */
  readonly setAlone: (isAlone: boolean) => void;
  readonly store: (identity: Identity) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "warn">;
}

const CHECK_MS = 1000;
/**
 * A member counts as alone after so many checks. Until then, the last other one can still learn that it was
 * removed.
 */
const CHECKS_UNTIL_ALONE = 3;

/**
 * Follows the peer URLs of the other members. The running broker gets them, and so does `member.json` for the
 * next start. Members that have all moved then find each other by their applied state, even if the file is
 * out of date.
 */
export class PeerTracker implements Disposable {
  #stored: Identity;
  #isStoring = false;
  #hasWarned = false;
  #checksAlone = 0;
  readonly #timer: Timer;

  /** @param stored What `member.json` holds now. */
  constructor(
    stored: Identity,
    private readonly dependencies: PeerTrackerDependencies,
  ) {
    this.#stored = stored;
    this.#timer = setAlignedInterval(dependencies.clock, CHECK_MS, () => this.#check());
    this.#check();
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
  }

  #check(): void {
    const { members, connect, peerUrls } = this.dependencies;
    const all = members();
    if (all.length === 0) return; // a member that joins has not applied anything yet
    const hasOthers = all.some(({ id }) => id !== this.#stored.memberId);
    this.#checksAlone = hasOthers ? 0 : this.#checksAlone + 1;
    if (hasOthers || this.#checksAlone >= CHECKS_UNTIL_ALONE) this.dependencies.setAlone(!hasOthers);
    const others = membersToDial({ id: this.#stored.memberId, peerUrls }, all, this.#stored.peers);
    // A new member connects by itself at its first start.
    connect(usableUrls(others.filter(({ name }) => name !== "")));
    const peers = usableUrls(others);
    if (!this.#isStoring && peers.join() !== this.#stored.peers.join()) void this.#store(peers);
  }

  /** One write at a time. The next check repeats one that has failed or is out of date. */
  async #store(peers: readonly string[]): Promise<void> {
    const identity = { ...this.#stored, peers };
    this.#isStoring = true;
    try {
      await this.dependencies.store(identity);
      this.#stored = identity;
      this.#hasWarned = false;
    } catch (error) {
      if (!this.#hasWarned)
        this.dependencies.logger.warn("cannot store the peer URLs of the members", { error });
      this.#hasWarned = true;
    } finally {
      this.#isStoring = false;
    }
  }
}

function usableUrls(members: readonly Pick<NodeMember, "peerUrls">[]): string[] {
  return members.flatMap(({ peerUrls }) => peerUrls).filter(isUsableUrl);
}

/** `member update` takes any text, and a broker doesn't start with a route that it can't parse. */
export function isUsableUrl(url: string): boolean {
  return (
    (/^https?:\/\/(?:[\w.-]+|\[[\w.:%-]+\]):\d+\/?$/.test(url) && URL.canParse(withoutZone(url))) ||
    socketPathOf(url) !== undefined
  );
}
