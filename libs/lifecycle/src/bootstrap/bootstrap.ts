import { lineageMarkOf } from "@quorate/lineage";
import type { AskedFounder, Facts, Notice } from "../facts";
import { firstRun, joinAsLateFounder, type ClusterHasRun } from "../join";
import { isAtFoundingBrokers } from "../observations";
import type { Agreement } from "../record";
import { ask, refuse, wait, write, type Step } from "../step";
import { decideFounding, type FoundingDecision } from "./agreement";
import { checkTarget } from "./backup-target";

/** Decides for an initial member with an empty directory. It begins a cluster only if every initial member is empty, and there is no sign of an earlier one. */
export function bootstrap(facts: Facts): Step {
  const { flags, folder, heard, drawn } = facts;
  const { record } = folder;
  const { directoryId, agreement } = record;
  const self = flags.givenIds?.memberId ?? flags.founders.find(({ name }) => name === flags.name)!.id;
  if (directoryId === undefined) return write({ ...record, directoryId: drawn.directoryId });
  if (agreement !== undefined) return beginAsAgreed(facts, self, agreement);
  const listening = listenForCalls(facts);
  if (listening !== undefined) return listening;
  if (heard.founders === undefined) return ask({ about: "founders", self });

  const decision = decideFounding({ ...flags, self, directoryId, others: heard.founders });
  if (decision.kind === "begin" && !decision.isNew) return agree(facts, decision.agreement);
  const missing = decision.kind === "wait" ? decision.missing : [];
  const objection = checkTarget(flags, heard);
  // Another initial member is about to make the agreement.
  if (decision.kind === "wait" && missing.length === 0 && objection === undefined) return wait();
  // The initial members that answer may all be empty, while healed ones and members that joined later have the data.
  if (heard.notices === undefined) return ask({ about: "notices" });
  // After a swap of volumes, an empty initial member answers under the id of a member that runs elsewhere. It hides that member's response,
  // which may be the only one that knows of a lost disk.
  const { founders, notices } = heard;
  const isResponseHidden = founders.some(
    ({ id, answer }) => answer?.kind === "empty" && notices.some(({ sender }) => sender === id),
  );
  const found = findEarlierRun(facts, self, decision, heard.founders, heard.notices);
  if (found !== undefined) return joinAsLateFounder(facts, self, { ...found, isResponseHidden });
  if (missing.length > 0)
    return wait({ kind: "founders-missing", names: missing, mayLeaveOut: flags.givenIds === undefined });
  // The target comes last. A missing initial member may have been restored from those backups, and then needs this one.
  if (objection !== undefined) return objection;
  if (decision.kind !== "begin") return wait();
  // Each machine may have a target of its own, so every initial member must have looked.
  const names = heard.founders.flatMap(({ name, answer }) =>
    answer?.kind === "empty" && answer.awaitsTarget === true ? name : [],
  );
  return names.length > 0 ? wait({ kind: "targets-unchecked", names }) : agree(facts, decision.agreement);
}

/**
 * Members that joined later may have the data that all initial members have lost. The flags don't name them, so only their calls show them. A
 * broker calls once a second, and initial members that start together would agree sooner than that. So no initial member says that it is empty before it
 * has listened for that long.
 */
function listenForCalls(facts: Facts): Step | undefined {
  const { flags, heard, connectedMs } = facts;
  if (connectedMs >= flags.callWaitMs || !isAtFoundingBrokers(facts)) return undefined;
  if (heard.notices === undefined) return ask({ about: "notices" });
  return heard.notices.length > 0 ? undefined : wait();
}

/** Returns what shows that the cluster has run before, if anything does. */
function findEarlierRun(
  facts: Facts,
  self: bigint,
  decision: FoundingDecision,
  founders: readonly AskedFounder[],
  notices: readonly Notice[],
): ClusterHasRun | undefined {
  // No initial member is asked about its own id. After a swap of volumes, the member with this id may run on another machine.
  const runsElsewhere = notices.some(({ sender }) => sender === self);
  if (decision.kind === "has-run") return { ...decision, hasLostData: decision.hasLostData || runsElsewhere };
  // A member that was heard a while ago may only be restarting, unless it says that it is empty, or the operator says that it is gone.
  const isGone = (member: string): boolean =>
    founders.some(
      ({ id, name, answer }) =>
        name === member && (answer?.kind === "empty" || facts.flags.without.includes(id)),
    );
  const holders = facts.met.filter((name) => !isGone(name));
  const hasRun = notices.length > 0 || holders.length > 0 || !isAtFoundingBrokers(facts);
  if (!hasRun) return undefined;
  return { hasLostData: runsElsewhere, copies: holders.map((name) => ({ name, copy: undefined })) };
}

function agree({ flags, folder: { record } }: Facts, agreement: Agreement): Step {
  // A cluster id that comes from the directories needs no mark.
  const mark = flags.givenIds && lineageMarkOf(agreement.directories);
  return write({ ...record, agreement, lineage: { clusterId: agreement.clusterId, mark, ancestors: [] } });
}

function beginAsAgreed(facts: Facts, memberId: bigint, { clusterId, hasInitialBackup }: Agreement): Step {
  if (hasInitialBackup !== true) return firstRun(facts, { memberId, clusterId, origin: "founder" });
  // Only a directory that the agreement names is filled. So an initial member that loses its disk later heals, and never restores again.
  return facts.flags.hasInitialBackup === true
    ? { kind: "finish", work: "initial-backup" }
    : refuse({ kind: "needs-initial-backup" });
}
