import { hexId } from "@quorate/base";
import type { AdmissionRefusal, NamedMember } from "../inputs";

/**
 * The advice on how to add a member. It offers `quorate member add` as well as `--join`, because a separate
 * raft-node has no `--join` flag.
 */
const HOW_TO_ADD = "start it with an empty directory and --join, or as `quorate member add` prints it";

export function memberLabel({ id, name }: NamedMember): string {
  return name === "" ? `member ${hexId(id)}` : `${name} (${hexId(id)})`;
}

/**
 * Returns the reason why the leader refuses a member's request to join. The text is a clause, which the
 * refused member puts into its own error message.
 */
export function admissionRefusalText(cause: AdmissionRefusal): string {
  switch (cause.kind) {
    case "other-cluster":
      return `it belongs to cluster ${hexId(cause.expected)}, and this is cluster ${hexId(cause.found)}`;
    case "build-too-old":
      return "its build is too old for the cluster";
    case "removed-by-person":
      return `a person has removed member ${hexId(cause.id)}. To add it again, ${HOW_TO_ADD}`;
    case "needs-auto-heal":
      return "the leader runs without --auto-heal, so nobody may add itself. Start the members with it, or use `member add` and a new data directory";
    case "too-many-learners":
      return `the cluster has ${cause.learnersMax} learners already`;
    case "unknown-name":
      return `the cluster has no member named ${cause.name}. To add one, ${HOW_TO_ADD}`;
    case "unnamed":
      return `the cluster doesn't know ${memberLabel(cause.listed)} as ${cause.name}. Run \`quorate member remove ${hexId(cause.listed.id)}\`. To add it again, ${HOW_TO_ADD}`;
    case "name-taken":
      return `${memberLabel(cause.holder)} runs at ${cause.peerUrls.join()}, so this name is taken. Choose another --name`;
    case "name-ambiguous":
      return `several members have the name ${cause.name}. Give each member its own`;
    case "url-taken": {
      const adviceIfHolderGone = `. If that one is gone for good, run \`quorate member remove ${hexId(cause.holder.id)}\` instead`;
      return `${memberLabel(cause.holder)} has the same peer URL. Give each member its own, and --moved-from if it has data${cause.isUnresponsive ? adviceIfHolderGone : ""}`;
    }
    case "url-outdated":
      return (
        `the list of members has this peer URL for ${memberLabel(cause.holder)}, which runs elsewhere. Correct the list, beginning with ` +
        `\`etcdctl member update ${hexId(cause.first.id)} --peer-urls=${cause.first.runsAt.join()}\``
      );
    case "only-voter":
      return "it is the only voter";
  }
}
