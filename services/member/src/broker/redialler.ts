import { isIP } from "node:net";
import { BackOff, setAlignedInterval, hexId, type Clock, type Timer } from "@quorate/base";
import { parseListenUrl, socketPathOf } from "@quorate/options";
import type { MemberId } from "@quorate/raft";
import type { NodeMember } from "@quorate/wire";
import { isUsableUrl } from "./peer-tracker";

export interface RediallerDependencies {
  readonly members: () => readonly Pick<NodeMember, "id" | "peerUrls">[];
  /** Returns the hexadecimal ids of the members that don't answer. */
  readonly unreachableIds: () => readonly string[];
  /**
   * Checks whether the broker has a route to a member. `isAbsent` is true if it has none. This tells a
   * disconnected member from a member that is only busy.
   */
  readonly probe: (member: MemberId, done: (isAbsent: boolean) => void) => void;
  readonly redial: (peerUrls: readonly string[]) => void;
  readonly clock: Clock;
}

const REDIAL_CHECK_INTERVAL_MS = 2000;
/** The back-off between redials. The pauses grow, because the member may simply be down. */
const REDIAL_BACK_OFF = { firstMs: REDIAL_CHECK_INTERVAL_MS, maxMs: 16_000 };

/**
 * Makes the broker redial unreachable members whose peer URLs have host names. The broker may have given up
 * on such a host name: see `RouteList`.
 */
export class Redialler implements Disposable {
  /** For each unreachable member: its back-off, and the time left until it is dialled again. */
  readonly #redialDelays = new Map<MemberId, { readonly backOff: BackOff; leftMs: number }>();
  readonly #timer: Timer;

  constructor(private readonly dependencies: RediallerDependencies) {
    this.#timer = setAlignedInterval(dependencies.clock, REDIAL_CHECK_INTERVAL_MS, () => this.#check());
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
  }

  #check(): void {
    const { members, unreachableIds, probe, redial } = this.dependencies;
    const unreachedIds = unreachableIds();
    const allMembers = unreachedIds.length === 0 ? [] : members();
    const unresponsive = allMembers.filter(({ id }) => unreachedIds.includes(hexId(id)));
    for (const id of this.#redialDelays.keys())
      if (!unreachedIds.includes(hexId(id))) this.#redialDelays.delete(id);
    for (const member of unresponsive) {
      const redialDelay = this.#redialDelays.get(member.id) ?? {
        backOff: new BackOff(REDIAL_BACK_OFF),
        leftMs: 0,
      };
      this.#redialDelays.set(member.id, redialDelay);
      redialDelay.leftMs -= REDIAL_CHECK_INTERVAL_MS;
      if (redialDelay.leftMs > 0) continue;
      redialDelay.leftMs = redialDelay.backOff.next();
      // A member that replaces a lost member has the same peer URL. Redialing that URL would break the
      // replacement's connection, so shared URLs are skipped.
      const isSharedWithOtherMember = (url: string): boolean =>
        allMembers.some((other) => other !== member && other.peerUrls.includes(url));
      const urlsWithHostName = member.peerUrls.filter(
        (url) => hasHostName(url) && !isSharedWithOtherMember(url),
      );
      if (urlsWithHostName.length > 0) probe(member.id, (isAbsent) => isAbsent && redial(urlsWithHostName));
    }
  }
}

function hasHostName(url: string): boolean {
  return isUsableUrl(url) && socketPathOf(url) === undefined && isIP(parseListenUrl(url).host) === 0;
}
