import { isIP } from "node:net";
import { everyBeat, hexId, type Clock, type Timer } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { parseListenUrl, socketPathOf } from "@quorate/service";
import type { NodeMember } from "@quorate/wire";
import { isUsableUrl } from "./peer-keeper";

export interface RediallerDependencies {
  readonly members: () => readonly Pick<NodeMember, "id" | "peerUrls">[];
  /** The members that don't answer, by their ids in hexadecimal. */
  readonly unreached: () => readonly string[];
  /** Asks the broker whether it knows no way to a member. A member that is only busy has one. */
  readonly probe: (member: MemberId, settled: (isAbsent: boolean) => void) => void;
  readonly redial: (peerUrls: readonly string[]) => void;
  readonly clock: Clock;
}

const CHECK_MS = 2000;
/** The member may simply be down, so the pauses double up to this many checks. */
const PAUSE_CHECKS_MAX = 8;

/** Lets the broker dial absent members anew, if their peer URLs have names. It may have given such a name up: see `RouteList`. */
export class Redialler implements Disposable {
  /** For how many checks in a row each member has been unreached. */
  #checks = new Map<MemberId, number>();
  readonly #timer: Timer;

  constructor(private readonly dependencies: RediallerDependencies) {
    this.#timer = everyBeat(dependencies.clock, CHECK_MS, () => this.#check());
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
  }

  #check(): void {
    const { members, unreached, probe, redial } = this.dependencies;
    const ids = unreached();
    const all = ids.length === 0 ? [] : members();
    const silent = all.filter(({ id }) => ids.includes(hexId(id)));
    this.#checks = new Map(silent.map(({ id }) => [id, (this.#checks.get(id) ?? 0) + 1]));
    for (const member of silent) {
      const checks = this.#checks.get(member.id)!;
      if (checks % PAUSE_CHECKS_MAX !== 0 && !Number.isInteger(Math.log2(checks))) continue;
      // The successor of a lost member has the same peer URL, and must keep its connection.
      const isShared = (url: string): boolean =>
        all.some((one) => one !== member && one.peerUrls.includes(url));
      const named = member.peerUrls.filter((url) => hasName(url) && !isShared(url));
      if (named.length > 0) probe(member.id, (isAbsent) => isAbsent && redial(named));
    }
  }
}

function hasName(url: string): boolean {
  return isUsableUrl(url) && socketPathOf(url) === undefined && isIP(parseListenUrl(url).host) === 0;
}
