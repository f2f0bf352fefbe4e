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
   * Checks whether the broker lacks a route to a member. That tells a disconnected member from a busy one, to
   * which a route still exists.
   */
  readonly probe: (member: MemberId, settled: (isAbsent: boolean) => void) => void;
  readonly redial: (peerUrls: readonly string[]) => void;
  readonly clock: Clock;
}

const CHECK_MS = 2000;
/** The back-off between redials. The pauses grow, because the member may simply be down. */
const REDIAL_BACK_OFF = { firstMs: CHECK_MS, maxMs: 16_000 };

/**
 * Makes the broker redial unreachable members whose peer URLs have host names. The broker may have given up
 * on such a host name: see `RouteList`.
 */
export class Redialler implements Disposable {
  /** The pause before each unreached member is dialled again. */
  readonly #pauses = new Map<MemberId, { readonly backOff: BackOff; leftMs: number }>();
  readonly #timer: Timer;

  constructor(private readonly dependencies: RediallerDependencies) {
    this.#timer = setAlignedInterval(dependencies.clock, CHECK_MS, () => this.#check());
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
  }

  #check(): void {
    const { members, unreachableIds, probe, redial } = this.dependencies;
    const unreachedIds = unreachableIds();
    const allMembers = unreachedIds.length === 0 ? [] : members();
    const unresponsive = allMembers.filter(({ id }) => unreachedIds.includes(hexId(id)));
    for (const id of this.#pauses.keys()) if (!unreachedIds.includes(hexId(id))) this.#pauses.delete(id);
    for (const member of unresponsive) {
      const pause = this.#pauses.get(member.id) ?? { backOff: new BackOff(REDIAL_BACK_OFF), leftMs: 0 };
      this.#pauses.set(member.id, pause);
      pause.leftMs -= CHECK_MS;
      if (pause.leftMs > 0) continue;
      pause.leftMs = pause.backOff.next();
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
