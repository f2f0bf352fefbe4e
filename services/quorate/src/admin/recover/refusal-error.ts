import { hexId } from "@quorate/base";
import { signOfLifeText, type RecoveryRefusal, type SignOfLife } from "@quorate/lifecycle";
import { CommandError, usageError } from "../../terminal/command-error";
import { shellQuote } from "../../terminal/command-name";

const KEEP_OTHER_SIDE_HINT = "To keep the other side, run --keep on one of its machines.";
const RUN_AGAIN_TEXT = "Nothing was changed. Run the command again.";

/**
 * Returns the error that says why `quorate recover` changes nothing, and what to do next.
 *
 * @param hasKeepFlag True if `--keep` was given.
 */
export function refusalError(refusal: RecoveryRefusal, hasKeepFlag: boolean): CommandError {
  const isUsageError = refusal.kind === "use-on-serving-side" || refusal.kind === "unknown-member";
  const text = refusalText(refusal, hasKeepFlag);
  return isUsageError ? usageError(text) : new CommandError(text);
}

function refusalText(refusal: RecoveryRefusal, hasKeepFlag: boolean): string {
  switch (refusal.kind) {
    case "split-brain":
      return "This cluster is one side of a split brain, so nothing was changed. Add --keep to keep this side, or run that command at the other side.";
    case "use-on-serving-side":
      return `This side serves, so --use can't choose a copy. ${KEEP_OTHER_SIDE_HINT}`;
    case "keep-needs-intact-data":
      return "--keep needs the whole data of a member of this side. Run it on the machine of another member.";
    case "different-clusters":
      return (
        `These directories belong to different clusters: ${refusal.clusterIds.map(hexId).join(", ")}. Give only those of one with --data-dir. If one was ` +
        "recovered already, start the other members: they join it."
      );
    case "cluster-lives":
      return clusterStillAliveText(refusal.sign, hasKeepFlag);
    case "no-copy":
      return (
        "There is no copy. Give the --data-dir of a member that has run, or the backups with --from. " +
        "A data directory of etcd needs --force-new-cluster: see docs/tasks/recovery.md."
      );
    case "no-such-copy":
      return `There is no copy of "${refusal.name}"${hasKeepFlag ? ` at this side. ${KEEP_OTHER_SIDE_HINT}` : "."}`;
    case "copy-elsewhere":
      return `The copy of ${refusal.member} is not here. Run this command on its machine, or add its --data-dir. --use NAME takes another copy.`;
    case "no-newest-cluster":
      return (
        `Earlier recoveries have replaced and cancelled each other, so none of these copies is the newest: ${refusal.copies.join(", ")}. ` +
        "Nothing was changed. Choose one with --use NAME. With --dry-run, that shows what would be lost."
      );
    case "members-not-asked":
      return (
        `${refusal.members.join(", ")} runs, and may have a fuller copy. Start the member here, which then asks it, or give --user, --cacert, --cert and ` +
        `--key (for raft-nodes: --nats-url and --broker-credentials). To go on without it, give --use ${shellQuote(refusal.chosen)}.`
      );
    case "unreadable-copies":
      return useFlagRequiredText(refusal.instructionsToRead.join(" "), refusal.chosen);
    case "unreadable-witness":
      return useFlagRequiredText(
        "The witness can't be read, so another voter may have more, or still serve. Repair the access to it, or stop the other voters.",
        refusal.chosen,
      );
    case "restore-while-running":
      return `This copy must be restored, and the raft-node here runs. Nothing was changed. Stop it, and run the command again with --use ${shellQuote(refusal.chosen)}.`;
    case "etcd-data":
      return `${refusal.path} has the data of etcd. Start its member with --force-new-cluster instead.`;
    case "unknown-member":
      return `Say with --name which member runs in ${refusal.path}: ${refusal.members.join(", ")}.`;
    case "witness-note":
      return refusal.isAlive
        ? `The cluster lives (${refusal.member} has just written to the witness), so nothing was changed. A recovery would cause a split brain. ` +
            `Repair the network between the members, or stop ${refusal.member} first.`
        : `The witness has news of ${refusal.member}. ${RUN_AGAIN_TEXT}`;
    case "fuller-copy":
      return `A fuller copy has appeared meanwhile. ${RUN_AGAIN_TEXT}`;
    case "witness-claimed":
      return `The other half has claimed the witness meanwhile. ${RUN_AGAIN_TEXT}`;
    case "directory-changed":
      return `Another recovery or a split brain has reached the member in ${refusal.path} meanwhile. ${RUN_AGAIN_TEXT}`;
  }
}

function clusterStillAliveText(signOfLife: SignOfLife, hasKeepFlag: boolean): string {
  const reason = signOfLifeText(signOfLife);
  if (hasKeepFlag)
    return (
      `This cluster lives (${reason}), and knows of no split brain, so nothing was changed. A failover that nobody has used is cancelled ` +
      "by itself once this cluster has taken a write."
    );
  return (
    `The cluster lives (${reason}), so nothing was changed. \`quorate doctor\` tells what it needs. Members that hang must be stopped first.` +
    (signOfLife.kind === "leader"
      ? ""
      : " This member's list may be out of date: if no leader appears, run the command on another member.")
  );
}

/**
 * Returns the error text for a recovery that couldn't read a replica, a backup or the witness. The unreadable
 * source may have newer data than the copy that the recovery would use. So the operator must name that copy
 * explicitly with `--use`.
 */
function useFlagRequiredText(remedy: string, chosenCopyName: string): string {
  return `Nothing was changed. ${remedy} To go on with what was found, give --use ${shellQuote(chosenCopyName)}.`;
}
