import { isIP } from "node:net";
import { BackOff, setAlignedInterval, hexId, type Clock, type Timer } from "@quorate/base";
import { parseListenUrl, socketPathOf } from "@quorate/options";
import type { MemberId } from "@quorate/raft";
import type { NodeMember } from "@quorate/wire";
import { isUsableUrl } from "./peer-tracker";

export interface RediallerDependencies {
  readonly members: () => readonly Pick<NodeMember, "id" | "peerUrls">[];
  /** The members that don't answer, by their ids in hexadecimal. */
  readonly unreached: () => readonly string[];
  /** Asks the broker whether it has no route to a member. A member that is only busy has one. */
  readonly probe: (member: MemberId, settled: (isAbsent: boolean) => void) => void;
  readonly redial: (peerUrls: readonly string[]) => void;
  readonly clock: Clock;
}

const CHECK_MS = 2000;
/** The member may simply be down, so the pauses grow. */
const PAUSES = { firstMs: CHECK_MS, maxMs: 16_000 };

/**
 * Makes the broker redial unreachable members whose peer URLs have host names. It may have given up on such a
 * name: see `RouteList`.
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
    const { members, unreached, probe, redial } = this.dependencies;
    const ids = unreached();
    const all = ids.length === 0 ? [] : members();
    const unresponsive = all.filter(({ id }) => ids.includes(hexId(id)));
    for (const id of this.#pauses.keys()) if (!ids.includes(hexId(id))) this.#pauses.delete(id);
    for (const member of unresponsive) {
      const pause = this.#pauses.get(member.id) ?? { backOff: new BackOff(PAUSES), leftMs: 0 };
      this.#pauses.set(member.id, pause);
      pause.leftMs -= CHECK_MS;
      if (pause.leftMs > 0) continue;
      pause.leftMs = pause.backOff.next();
      // The successor of a lost member has the same peer URL, and must keep its connection.
      const isShared = (url: string): boolean =>
        all.some((other) => other !== member && other.peerUrls.includes(url));
      const named = member.peerUrls.filter((url) => hasHostName(url) && !isShared(url));
      if (named.length > 0) probe(member.id, (isAbsent) => isAbsent && redial(named));
    }
  }
}

function hasHostName(url: string): boolean {
  return isUsableUrl(url) && socketPathOf(url) === undefined && isIP(parseListenUrl(url).host) === 0;
}
