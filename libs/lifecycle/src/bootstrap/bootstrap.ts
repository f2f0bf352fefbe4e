import { deriveLineageMark } from "@quorate/lineage";
import type { QueriedInitialMember, StartInput, PeerLeaderNotice } from "../inputs";
import { startFirstRun, joinAsLateInitialMember, type EarlierRun } from "../join";
import { isAtBootstrapBrokers } from "../observations";
import type { BootstrapAgreement } from "../record";
import { ask, refuse, wait, write, type Step } from "../step";
import { decideBootstrap, type BootstrapDecision } from "./agreement";
import { checkBackupTarget } from "./backup-target";

/**
 * Returns the next step of an initial member with an empty data directory. The member bootstraps a cluster
 * only if every initial member is empty, and nothing shows that the cluster has run before.
 */
export function bootstrap(startInput: StartInput): Step {
  const { flags, directory, responses, randomIds } = startInput;
  const { record } = directory;
  const { directoryId, agreement } = record;
  const ownMemberId =
    flags.explicitIds?.memberId ?? flags.initialMembers.find(({ name }) => name === flags.name)!.id;
  if (directoryId === undefined) return write({ ...record, directoryId: randomIds.directoryId });
  if (agreement !== undefined) return beginAsAgreed(startInput, ownMemberId, agreement);
  const incomingWaitStep = awaitIncomingConnections(startInput);
  if (incomingWaitStep !== undefined) return incomingWaitStep;
  if (responses.initialMembers === undefined) return ask({ about: "initialMembers", self: ownMemberId });

  const decision = decideBootstrap({
    ...flags,
    self: ownMemberId,
    directoryId,
    others: responses.initialMembers,
  });
  if (decision.kind === "begin" && !decision.isNew) return storeAgreement(startInput, decision.agreement);
  const missingNames = decision.kind === "wait" ? decision.missing : [];
  const backupCheckStep = checkBackupTarget(flags, responses);
  // Another initial member is about to create the bootstrap agreement, so this member waits for it.
  if (decision.kind === "wait" && missingNames.length === 0 && backupCheckStep === undefined) return wait();
  // The cluster may have data even if all responding initial members are empty. Replacement members, or
  // members that joined later, may hold the data. Such members are found by their leader notices (a running
  // member's announcements of its term and leader).
  if (responses.notices === undefined) return ask({ about: "notices" });
  const earlierRun = findEarlierRun(
    startInput,
    ownMemberId,
    decision,
    responses.initialMembers,
    responses.notices,
  );
  if (earlierRun !== undefined) return joinAsLateInitialMember(startInput, ownMemberId, earlierRun);
  if (missingNames.length > 0)
    return wait({
      kind: "founders-missing",
      names: missingNames,
      mayLeaveOut: flags.explicitIds === undefined,
    });
  // A problem with the backup target is reported only after all initial members have responded. An initial
  // member that is still missing may have been restored from the backups in that target. It would need this
  // member to form a majority.
  if (backupCheckStep !== undefined) return backupCheckStep;
  if (decision.kind !== "begin") return wait();
  // Each machine may have a different backup target, so the bootstrap waits until every initial member has
  // checked its own target.
  const uncheckedMemberNames = responses.initialMembers.flatMap(({ name, response }) =>
    response?.kind === "empty" && response.awaitsTarget === true ? name : [],
  );
  return uncheckedMemberNames.length > 0
    ? wait({ kind: "targets-unchecked", names: uncheckedMemberNames })
    : storeAgreement(startInput, decision.agreement);
}

/**
 * Delays the bootstrap for a moment, so that running members have time to dial this one. All initial members
 * may have lost their data, while members that joined later still have the data. The flags don't name those
 * later members, so only their connection attempts reveal them. A broker dials once a second, and initial
 * members that start together would otherwise bootstrap sooner than that.
 */
function awaitIncomingConnections(startInput: StartInput): Step | undefined {
  const { flags, responses, connectedMs } = startInput;
  if (connectedMs >= flags.incomingWaitMs || !isAtBootstrapBrokers(startInput)) return undefined;
  if (responses.notices === undefined) return ask({ about: "notices" });
  return responses.notices.length > 0 ? undefined : wait();
}

/** Returns the evidence that the cluster has run before, if there is any. */
function findEarlierRun(
  startInput: StartInput,
  ownMemberId: bigint,
  decision: BootstrapDecision,
  initialMembers: readonly QueriedInitialMember[],
  notices: readonly PeerLeaderNotice[],
): EarlierRun | undefined {
  // A leader notice is a running member's announcement of its term and leader. One may carry this member's
  // own id: after two members have swapped their volumes, another machine runs under that id. Only the notice
  // shows this, because this member sends no query to its own id.
  const isOwnIdRunningElsewhere = notices.some(({ sender }) => sender === ownMemberId);
  if (decision.kind === "has-run")
    return { ...decision, hasLostData: decision.hasLostData || isOwnIdRunningElsewhere };
  // A member that was seen a while ago may only be restarting. It counts as having data, unless it reports
  // that it is empty, or the operator has excluded it.
  const isEmptyOrExcluded = (memberName: string): boolean =>
    initialMembers.some(
      ({ id, name, response }) =>
        name === memberName && (response?.kind === "empty" || startInput.flags.without.includes(id)),
    );
  const membersWithData = startInput.seenMembers.filter((name) => !isEmptyOrExcluded(name));
  const hasClusterRun = notices.length > 0 || membersWithData.length > 0 || !isAtBootstrapBrokers(startInput);
  if (!hasClusterRun) return undefined;
  return {
    hasLostData: isOwnIdRunningElsewhere,
    copies: membersWithData.map((name) => ({ name, copy: undefined })),
  };
}

function storeAgreement({ flags, directory: { record } }: StartInput, agreement: BootstrapAgreement): Step {
  // The lineage's `mark` is a nonce that tells two clusters with the same id apart. It is needed only if the
  // flags set the cluster id. Otherwise the cluster id is derived from the random ids of the data
  // directories, and is unique already.
  const lineageNonce = flags.explicitIds && deriveLineageMark(agreement.directories);
  return write({
    ...record,
    agreement,
    lineage: { clusterId: agreement.clusterId, mark: lineageNonce, ancestors: [] },
  });
}

function beginAsAgreed(
  startInput: StartInput,
  memberId: bigint,
  { clusterId, hasInitialBackup }: BootstrapAgreement,
): Step {
  if (hasInitialBackup !== true) return startFirstRun(startInput, { memberId, clusterId, origin: "founder" });
  // `--initial-backup` is restored only into a data directory that took part in the bootstrap. So an initial
  // member that later loses its disk never restores the backup again. It rejoins as a new member instead.
  return startInput.flags.hasInitialBackup === true
    ? { kind: "finish", work: "initial-backup" }
    : refuse({ kind: "needs-initial-backup" });
}
