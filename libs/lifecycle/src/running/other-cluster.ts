import type { OtherCluster } from "../facts";
import type { Stranger } from "../observations";
import type { Conflict } from "../split-brain";

/** "ignored-successor": a recovery has replaced this cluster's id, but the cluster was restored on purpose. */
export type Encounter = Conflict | Stranger | { readonly kind: "ignored-successor"; readonly where: string };

/**
 * Whether a member stays ready while it meets another cluster. If both clusters may take writes, it doesn't: a load balancer would spread
 * the clients over both.
 */
export function staysReady(encounter: Encounter): boolean {
  switch (encounter.kind) {
    case "fenced":
    case "ignored-successor":
      return false;
    case "outliving":
      return encounter.hasLeader;
    case "predecessor":
      return encounter.yields;
    case "unrelated":
      return !encounter.mayHaveLeader;
    // The other side of a split brain is fenced. A clone and its original share no address, so neither gets the other's clients.
    case "serving":
    case "original":
    case "clone":
      return true;
  }
}

/** Returns the form that the health pages, `quorate doctor` and other members read. They take `mayBeIdle` for "stays ready". */
export function reportOf(encounter: Encounter): OtherCluster {
  const url = ("where" in encounter ? encounter.where : undefined) ?? "an unknown address";
  const mayBeIdle = staysReady(encounter);
  switch (encounter.kind) {
    case "fenced":
      return {
        url: encounter.where ?? "an address that doesn't answer now",
        isSuccessor: true,
        split: "held",
      };
    case "ignored-successor":
      return { url, isSuccessor: true };
    case "outliving":
      return { url, isSuccessor: true, mayBeIdle, split: encounter.hasLeader ? "cancelling" : "held" };
    case "serving":
      return { url, isSuccessor: false, mayBeIdle, split: "serving" };
    case "predecessor":
      return { url, isSuccessor: false, mayBeIdle, ...(!encounter.yields && { isUnrelated: false }) };
    case "unrelated":
      return { url, isSuccessor: false, isUnrelated: true, mayBeIdle };
    case "original":
      return { url, isSuccessor: false, isUnrelated: true, mayBeIdle, twin: "original" };
    case "clone":
      return { url, isSuccessor: false, isUnrelated: true, mayBeIdle, twin: "copy" };
  }
}
