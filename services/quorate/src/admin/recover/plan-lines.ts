// The plan that `quorate recover` prints before it asks for confirmation.
import { hexId, maxOf, printable } from "@quorate/base";
import {
  RECOVERY_EFFECTS_TEXT,
  recoveryLossLines,
  remedyText,
  type SurveyedCopy,
  type KeepPlan,
  type NewClusterPlan,
  type RecoveryPlan,
} from "@quorate/lifecycle";
import { KEEP_GRACE_MS, type Ancestor, type Lineage } from "@quorate/lineage";
import { isStandby } from "@quorate/quorum";
import { textLines } from "../../output/output-format";
import { isoTimeText } from "../../terminal/time-text";
import { witnessLines } from "./witness-lines";

export const RECOVERY_NEXT_STEPS_TEXT =
  "Start it if it doesn't run. Then start the other members with their usual command lines, with or without their data.";

export function planLines(plan: RecoveryPlan): string[] {
  return plan.kind === "keep-side" ? keepSideLines(plan) : newClusterLines(plan);
}

function newClusterLines(plan: NewClusterPlan): string[] {
  const {
    directory,
    chosen: chosenCopy,
    member,
    survey,
    otherSide,
    isInPlace,
    finding: witnessFinding,
    mayBeClone,
  } = plan;
  const hasStandbys = survey.members.some(isStandby);
  const deletesWitnessObject = witnessFinding !== undefined && !mayBeClone;
  return [
    `The ${chosenCopy.backupCreatedAt === undefined ? "copy of " : ""}${chosenCopy.name} becomes the cluster, with ${member.name} in ${directory.path} as its only ${isInPlace && hasStandbys ? "voter" : "member"}.`,
    `It goes on at revision ${plan.revision}. ${RECOVERY_EFFECTS_TEXT}`,
    `The other members ${isInPlace ? "join it, and quarantine their data if it lacks any of their writes" : "quarantine their data and join it"}. ` +
      `Nothing is deleted${deletesWitnessObject ? " but the object of the witness" : ""}.`,
    otherSide !== undefined &&
      otherSideLossText(otherSide, describeOtherSideRevisions(otherSide, chosenCopy.lineage, survey.copies)),
    ...recoveryLossLines(plan.losses),
    hasStandbys &&
      !isInPlace &&
      "Warning: all members without --standby become voters, at whatever site. `quorate site switch` corrects that.",
    ...witnessLines(witnessFinding, chosenCopy),
    mayBeClone &&
      "Warning: these data have run at other addresses. If they are a copy of a cluster that lives, don't recover them. " +
        remedyText({ kind: "separate-copy" }),
  ].filter((line) => line !== false);
}

function keepSideLines({ directory, lineage, otherSide }: KeepPlan): string[] {
  const { fork: forkPoint, replacedAt } =
    lineage.ancestors.find(({ clusterId }) => clusterId === otherSide.clusterId) ?? {};
  return [
    `This side stays the cluster, with its revisions and leases. The member in ${directory.path} starts again.`,
    otherSideLossText(otherSide, describeOtherSideRevisions(otherSide, lineage)),
    replacedAt !== undefined &&
      `Those until ${isoTimeText(replacedAt)} were given up already, if there were any.`,
    forkPoint === undefined &&
      "Warning: the other side's revisions may be higher than these. Restart the clients that have used it.",
  ].filter((line) => line !== false);
}

function otherSideLossText({ clusterId }: Ancestor, revisionsText: string): string {
  return (
    `LOST: all writes that the other side, cluster ${hexId(clusterId)}, has taken ${revisionsText}, and any that it takes within the next ` +
    `${KEEP_GRACE_MS / 1000} s. Its members quarantine them, and join this side.`
  );
}

/**
 * Returns a phrase that says which revisions only the other side of a split brain has, such as "after
 * revision 42". If the other side is the older cluster, these are the revisions after the two sides diverged.
 * Otherwise they are all revisions since the recovery that created the other side.
 */
function describeOtherSideRevisions(
  otherSide: Ancestor,
  ownLineage: Lineage,
  copies: readonly SurveyedCopy[] = [],
): string {
  const isOtherSide = ({ clusterId }: Pick<Ancestor, "clusterId">): boolean =>
    clusterId === otherSide.clusterId;
  const otherSideCopies = copies.filter(({ lineage }) => isOtherSide(lineage));
  const divergedAfterRevision =
    ownLineage.ancestors.find(isOtherSide)?.fork?.revision ??
    otherSide.nextRevision ??
    otherSideCopies[0]?.lineage.ancestors[0]?.nextRevision;
  const upperBoundText =
    otherSideCopies.length === 0
      ? ""
      : `, up to revision ${maxOf(otherSideCopies.map(({ revision }) => revision))} at least`;
  return `${divergedAfterRevision === undefined ? "since the two parted" : `after revision ${divergedAfterRevision}`}${upperBoundText}`;
}

export function printLines(...lines: readonly string[]): void {
  process.stdout.write(textLines(lines.map(printable)));
}
