import { deriveLineageMark } from "@quorate/lineage";
import type { QueriedInitialMember, StartInput, PeerLeaderNotice } from "../inputs";
import { startFirstRun, joinAsLateInitialMember, type EarlierRun } from "../join";
import { isAtBootstrapBrokers } from "../observations";
import type { BootstrapAgreement } from "../record";
import { ask, refuse, wait, write, type Step } from "../step";
import { decideBootstrap, type BootstrapDecision } from "./agreement";
import { checkBackupTarget } from "./backup-target";

/**
 * Decides for an initial member with an empty directory. It begins a cluster only if every initial member is
 * empty, and there is no sign of an earlier one.
 */
export function bootstrap(input: StartInput): Step {
  const { flags, directory, responses, randomIds } = input;
  const { record } = directory;
  const { directoryId, agreement } = record;
  const self =
    flags.explicitIds?.memberId ?? flags.initialMembers.find(({ name }) => name === flags.name)!.id;
  if (directoryId === undefined) return write({ ...record, directoryId: randomIds.directoryId });
  if (agreement !== undefined) return beginAsAgreed(input, self, agreement);
  const listenStep = awaitIncomingConnections(input);
  if (listenStep !== undefined) return listenStep;
  if (responses.initialMembers === undefined) return ask({ about: "initialMembers", self });

  const decision = decideBootstrap({ ...flags, self, directoryId, others: responses.initialMembers });
  if (decision.kind === "begin" && !decision.isNew) return storeAgreement(input, decision.agreement);
  const missing = decision.kind === "wait" ? decision.missing : [];
  const backupStep = checkBackupTarget(flags, responses);
  // Another initial member is about to make the agreement.
  if (decision.kind === "wait" && missing.length === 0 && backupStep === undefined) return wait();
  // The initial members that respond may all be empty, while replaced members and members that joined later
  // have the data.
  if (responses.notices === undefined) return ask({ about: "notices" });
  const earlierRun = findEarlierRun(input, self, decision, responses.initialMembers, responses.notices);
  if (earlierRun !== undefined) return joinAsLateInitialMember(input, self, earlierRun);
  if (missing.length > 0)
    return wait({ kind: "founders-missing", names: missing, mayLeaveOut: flags.explicitIds === undefined });
  // The backup target is checked last. A missing initial member may have been restored from those backups,
  // and then needs this member.
  if (backupStep !== undefined) return backupStep;
  if (decision.kind !== "begin") return wait();
  // Each machine may have a backup target of its own, so every initial member must have checked its own.
  const names = responses.initialMembers.flatMap(({ name, response }) =>
    response?.kind === "empty" && response.awaitsTarget === true ? name : [],
  );
  return names.length > 0
    ? wait({ kind: "targets-unchecked", names })
    : storeAgreement(input, decision.agreement);
}

/**
 * Waits for incoming connections before this member reports that it is empty. Members that joined later may
 * have the data that all initial members have lost. The flags don't name them, so only their connection
 * attempts reveal them. A broker dials once a second, and initial members that start together would agree
 * sooner than that.
 */
function awaitIncomingConnections(input: StartInput): Step | undefined {
  const { flags, responses, connectedMs } = input;
  if (connectedMs >= flags.incomingWaitMs || !isAtBootstrapBrokers(input)) return undefined;
  if (responses.notices === undefined) return ask({ about: "notices" });
  return responses.notices.length > 0 ? undefined : wait();
}

/** Returns the evidence that the cluster has run before, if there is any. */
function findEarlierRun(
  input: StartInput,
  self: bigint,
  decision: BootstrapDecision,
  initialMembers: readonly QueriedInitialMember[],
  notices: readonly PeerLeaderNotice[],
): EarlierRun | undefined {
  // No initial member is asked about its own id. After a swap of volumes, the member with this id may run on
  // another machine.
  const runsElsewhere = notices.some(({ sender }) => sender === self);
  if (decision.kind === "has-run") return { ...decision, hasLostData: decision.hasLostData || runsElsewhere };
  // A member that was seen a while ago may only be restarting. It counts as having data, unless it reports
  // that it is empty, or the operator has excluded it.
  const isEmptyOrExcluded = (member: string): boolean =>
    initialMembers.some(
      ({ id, name, response }) =>
        name === member && (response?.kind === "empty" || input.flags.without.includes(id)),
    );
  const membersWithData = input.seenMembers.filter((name) => !isEmptyOrExcluded(name));
  const hasClusterRun = notices.length > 0 || membersWithData.length > 0 || !isAtBootstrapBrokers(input);
  if (!hasClusterRun) return undefined;
  return { hasLostData: runsElsewhere, copies: membersWithData.map((name) => ({ name, copy: undefined })) };
}

function storeAgreement({ flags, directory: { record } }: StartInput, agreement: BootstrapAgreement): Step {
  // A cluster id that is derived from the random directory ids is unique already, so its lineage needs no
  // random mark.
  const mark = flags.explicitIds && deriveLineageMark(agreement.directories);
  return write({ ...record, agreement, lineage: { clusterId: agreement.clusterId, mark, ancestors: [] } });
}

function beginAsAgreed(
  input: StartInput,
  memberId: bigint,
  { clusterId, hasInitialBackup }: BootstrapAgreement,
): Step {
  if (hasInitialBackup !== true) return startFirstRun(input, { memberId, clusterId, origin: "founder" });
  // The backup is restored only into a directory that the agreement names. So an initial member that loses
  // its disk later heals, and never restores again.
  return input.flags.hasInitialBackup === true
    ? { kind: "finish", work: "initial-backup" }
    : refuse({ kind: "needs-initial-backup" });
}
