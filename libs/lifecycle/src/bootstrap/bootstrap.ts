import type { AskedFounder, Facts, Notice } from "../facts";
import { firstRun, joinAsLateFounder, type ClusterHasRun } from "../join";
import { lineageMarkOf } from "../lineage";
import { isAtFoundingBrokers } from "../observations";
import type { Agreement } from "../record";
import { ask, refuse, wait, write, type Step } from "../step";
import { decideFounding, type FoundingDecision } from "./agreement";

/** Decides for a founder with an empty directory. It begins a cluster only if every founder is empty, and nobody else has data. */
export function bootstrap(facts: Facts): Step {
  const { flags, folder, heard, drawn, elapsedMs } = facts;
  const { record } = folder;
  const { directoryId, agreement } = record;
  const self = flags.givenIds?.memberId ?? flags.founders.find(({ name }) => name === flags.name)!.id;
  if (directoryId === undefined) return write({ ...record, directoryId: drawn.directoryId });
  if (agreement !== undefined) return beginAsAgreed(facts, self, agreement);
  // Members that joined later may have the data that the only founder has lost. Their brokers call every second.
  if (flags.founders.length === 1 && elapsedMs < flags.loneWaitMs && isAtFoundingBrokers(facts))
    return { kind: "wait", ms: flags.loneWaitMs - elapsedMs };
  if (heard.founders === undefined) return ask({ about: "founders", self });

  const decision = decideFounding({ ...flags, self, directoryId, others: heard.founders });
  if (decision.kind === "begin" && !decision.isNew) return agree(facts, decision.agreement);
  // Another founder is about to make the agreement.
  if (decision.kind === "wait" && decision.missing.length === 0) return wait();
  // The founders that answer may all be empty, while healed ones and members that joined later have the data.
  if (heard.notices === undefined) return ask({ about: "notices" });
  const found = findEarlierRun(facts, self, decision, heard.founders, heard.notices);
  if (found !== undefined) return joinAsLateFounder(facts, self, found);
  if (decision.kind === "begin") return agree(facts, decision.agreement);
  const names = decision.kind === "wait" ? decision.missing : [];
  return wait({ kind: "founders-missing", names, mayLeaveOut: flags.givenIds === undefined });
}

/** Returns what shows that the cluster has run before, if anything does. */
function findEarlierRun(
  facts: Facts,
  self: bigint,
  decision: FoundingDecision,
  founders: readonly AskedFounder[],
  notices: readonly Notice[],
): ClusterHasRun | undefined {
  // No founder is asked about its own id. After a swap of volumes, the member with this id may run on another machine.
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
  // Only a directory that the agreement names is filled. So a founder that loses its disk later heals, and never restores again.
  return facts.flags.hasInitialBackup === true
    ? { kind: "finish", work: "initial-backup" }
    : refuse({ kind: "needs-initial-backup" });
}
