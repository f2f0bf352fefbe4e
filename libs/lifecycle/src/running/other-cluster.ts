import type { OtherCluster } from "../inputs";
import type { ForeignCluster } from "../observations";
import type { Conflict } from "../split-brain";

/**
 * Another cluster that a running member has detected. "ignored-successor" means that a recovery has replaced
 * this cluster's id, but this cluster was restored on purpose.
 */
export type DetectedCluster =
  Conflict | ForeignCluster | { readonly kind: "ignored-successor"; readonly where: string };

/**
 * Whether a member stays ready while it sees another cluster. If both clusters may take writes, it doesn't: a
 * load balancer would spread the clients over both.
 */
export function staysReady(detected: DetectedCluster): boolean {
  switch (detected.kind) {
    case "fenced":
    case "ignored-successor":
      return false;
    case "outliving":
      return detected.hasLeader;
    case "predecessor":
      return detected.yields;
    case "unrelated":
      return !detected.mayHaveLeader;
    // The other side of a split brain is fenced. A clone and its original share no address, so neither gets
    // the other's clients.
    case "serving":
    case "original":
    case "clone":
      return true;
  }
}

/**
 * Converts a detected cluster to the form that the health pages, `quorate doctor` and other members read.
 * They take `mayBeIdle` to mean "stays ready".
 */
export function toOtherCluster(detected: DetectedCluster): OtherCluster {
  const url = ("where" in detected ? detected.where : undefined) ?? "an unknown address";
  const mayBeIdle = staysReady(detected);
  switch (detected.kind) {
    case "fenced":
      return {
        url: detected.where ?? "an address that doesn't answer now",
        isSuccessor: true,
        split: "held",
      };
    case "ignored-successor":
      return { url, isSuccessor: true };
    case "outliving":
      return { url, isSuccessor: true, mayBeIdle, split: detected.hasLeader ? "cancelling" : "held" };
    case "serving":
      return { url, isSuccessor: false, mayBeIdle, split: "serving" };
    case "predecessor":
      return { url, isSuccessor: false, mayBeIdle, ...(!detected.yields && { isUnrelated: false }) };
    case "unrelated":
      return { url, isSuccessor: false, isUnrelated: true, mayBeIdle };
    case "original":
      return { url, isSuccessor: false, isUnrelated: true, mayBeIdle, twin: "original" };
    case "clone":
      return { url, isSuccessor: false, isUnrelated: true, mayBeIdle, twin: "copy" };
  }
}
