import type { OtherCluster } from "../inputs";
import type { ForeignCluster } from "../observations";
import type { Conflict } from "../split-brain";

/**
 * Another cluster of the same name that a running member has detected. The kind "ignored-successor" is a
 * cluster that a recovery has created, and that claims to replace this cluster. Its claim is ignored, because
 * an operator has restored this cluster on purpose.
 */
export type DetectedCluster =
  Conflict | ForeignCluster | { readonly kind: "ignored-successor"; readonly where: string };

/**
 * Whether a member still reports itself as ready while it sees another cluster of the same name. If both
 * clusters may take writes, the member becomes unready, because a load balancer would spread the clients over
 * both.
 */
export function staysReady(detectedCluster: DetectedCluster): boolean {
  switch (detectedCluster.kind) {
    case "fenced":
    case "ignored-successor":
      return false;
    case "outliving":
      return detectedCluster.hasLeader;
    case "predecessor":
      return detectedCluster.yields;
    case "unrelated":
      return !detectedCluster.mayHaveLeader;
    // In the next three cases, clients can't reach two writable clusters. With "serving", the other side of
    // the split brain has stopped serving. "original" and "clone" mean that one cluster runs on copied disks
    // of the other. Those two share no address, so neither gets the other's clients.
    case "serving":
    case "original":
    case "clone":
      return true;
  }
}

/**
 * Converts a detected cluster to the form that the health pages, `quorate doctor` and other members read.
 * These readers interpret the field `mayBeIdle` as "this member stays ready".
 */
export function toOtherCluster(detectedCluster: DetectedCluster): OtherCluster {
  const url = ("where" in detectedCluster ? detectedCluster.where : undefined) ?? "an unknown address";
  const memberStaysReady = staysReady(detectedCluster);
  switch (detectedCluster.kind) {
    case "fenced":
      return {
        url: detectedCluster.where ?? "an address that doesn't answer now",
        isSuccessor: true,
        split: "held",
      };
    case "ignored-successor":
      return { url, isSuccessor: true };
    case "outliving":
      return {
        url,
        isSuccessor: true,
        mayBeIdle: memberStaysReady,
        split: detectedCluster.hasLeader ? "cancelling" : "held",
      };
    case "serving":
      return { url, isSuccessor: false, mayBeIdle: memberStaysReady, split: "serving" };
    case "predecessor":
      return {
        url,
        isSuccessor: false,
        mayBeIdle: memberStaysReady,
        ...(!detectedCluster.yields && { isUnrelated: false }),
      };
    case "unrelated":
      return { url, isSuccessor: false, isUnrelated: true, mayBeIdle: memberStaysReady };
    case "original":
      return { url, isSuccessor: false, isUnrelated: true, mayBeIdle: memberStaysReady, twin: "original" };
    case "clone":
      return { url, isSuccessor: false, isUnrelated: true, mayBeIdle: memberStaysReady, twin: "copy" };
  }
}
