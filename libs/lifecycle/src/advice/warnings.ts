import { hexId } from "@quorate/base";
import type { ExtraWrites } from "../record";
import { revisionRangeText, remedyText } from "./remedy";
import { unusableDataText, type UnusableDataReason } from "./unusable-data";

/** What a starting member logs as a warning. */
export type StartWarning =
  | { readonly kind: "admitted"; readonly memberId: bigint }
  | { readonly kind: "recovery-cancelled" }
  | { readonly kind: "unused-log-quarantined" }
  | { readonly kind: "state-quarantined" | "data-quarantined"; readonly dataProblem: UnusableDataReason }
  | {
      readonly kind: "member-quarantined";
      readonly after: "recovery" | "failover" | "cancellation";
      readonly extraWrites: ExtraWrites | undefined;
    }
  | { readonly kind: "force-ignored"; readonly because: "repeated" | "joining" | "recovered" }
  | { readonly kind: "moved"; readonly from: readonly string[] }
  /**
   * `--initial-cluster-token` was ignored. This warning normally includes advice for data that were copied
   * from another cluster. `hasMoved` is true if the "moved" warning is logged too and already gives that
   * advice.
   */
  | { readonly kind: "token-ignored"; readonly cluster: string; readonly hasMoved: boolean };

const WHY_FORCE_IS_IGNORED = {
  repeated: "the last start had it, too. It works again after a start without it",
  joining: "this member joins a cluster",
  recovered: "a recovery has replaced that cluster. Remove it",
};
const WHY_MEMBER_LEAVES = {
  recovery: "quorate recover has replaced this member's cluster",
  failover: "a failover has replaced this member's cluster",
  cancellation: "the recovery that this member has followed is cancelled",
};

export function startWarningText(warning: StartWarning): string {
  const adviceIfCloned = `If these data are a copy, it still has the ids of its original. ${remedyText({ kind: "separate-copy" })}`;
  switch (warning.kind) {
    case "admitted":
      return `healing: this member is admitted as a learner, with the id ${hexId(warning.memberId)}`;
    case "recovery-cancelled":
      return "the recovery is cancelled: the former cluster has served on, and this one has taken no write. This member goes back to it";
    case "unused-log-quarantined":
      return "the files of a first start under another id are quarantined";
    case "state-quarantined":
      return `healing: the corrupt state is quarantined, and is fetched again: ${unusableDataText(warning.dataProblem)}`;
    case "data-quarantined":
      return `healing: the old data are quarantined: ${unusableDataText(warning.dataProblem)}`;
    case "member-quarantined": {
      const { after: quarantineCause, extraWrites } = warning;
      const lossText = extraWrites
        ? ` They hold ${revisionRangeText(extraWrites)}, which the new cluster may lack`
        : "";
      return `${WHY_MEMBER_LEAVES[quarantineCause]}, so it quarantines its data and joins the ${quarantineCause === "cancellation" ? "former" : "new"} one.${lossText}`;
    }
    case "force-ignored":
      return `--force-new-cluster has no effect: ${WHY_FORCE_IS_IGNORED[warning.because]}`;
    case "moved":
      return `these data last ran at another address, ${warning.from.join()}. ${adviceIfCloned}`;
    case "token-ignored":
      return `--initial-cluster-token has no effect: the cluster has its name already, ${warning.cluster}${warning.hasMoved ? "" : `. ${adviceIfCloned}`}`;
  }
}
