// Runs `planRecovery` as `quorate recover` does, and records the ground truth beside each recovery intent.
import { randomPick } from "@quorate/base";
import {
  admittedIdOf,
  BACKUP_COPY_NAME,
  createInPlaceIntent,
  createKeepIntent,
  lineageOf,
  NO_RECORD,
  planRecovery,
  recoveredMemberUrls,
  type NewClusterPlan,
  type RecoveryPlan,
  type RecoveryDirectory,
  type RecoveryInput,
  type RecoveryOptions,
  type RecoveryQuery,
  type RecoveryRefusal,
  type RecoveryStep,
  type Survey,
  type WitnessReading,
} from "@quorate/lifecycle";
import { ancestorsAfterRecovery, KEEP_GRACE_MS, type Ancestor } from "@quorate/lineage";
import type { MemberId } from "@quorate/raft";
import { withDataQuarantined } from "./copies";
import { lastAppliedEntry, endOf, firstEntry, lastEntry } from "./data";
import { checkChoice, checkRecoveryIntent, checkWitnessFinding } from "./loss-check";
import type { Machine } from "./machine";
import { clusterNameOf, localCopies, surveyFrom, type SurveyWithCopies } from "./survey";

type CopiesByDescription = SurveyWithCopies["dataCopies"];

/**
 * What the command waits for: the operator at the prompt, or the time of its second check of the members or
 * the witness.
 */
export type Pause = "prompt" | "laterSurvey" | "laterWitness";

const UNREAD_BACKUP = {
  name: BACKUP_COPY_NAME,
  why: "its store is down",
  howToRead: "Make the store readable.",
};

/**
 * One run of `quorate recover`. It pauses where the command waits, so that accidents can happen meanwhile.
 */
export class RecoverCommand {
  #progress: Pick<RecoveryInput, "responses" | "confirmedPlan"> = { responses: {} };
  readonly #copiesBySurvey = new Map<Survey, CopiesByDescription>();
  /** The question that is answered after the pause. */
  #delayedQuestion: RecoveryQuery | undefined;
  readonly #startedAt: number;

  constructor(
    readonly machine: Machine,
    private readonly options: RecoveryOptions,
    private readonly canReadBackup = true,
  ) {
    this.#startedAt = machine.world.now;
  }

  /**
   * Runs until the next pause.
   *
   * @returns The refusal or the pause, or `undefined` if the machine has a recovery intent now.
   */
  run(): RecoveryRefusal | Pause | undefined {
    const { machine } = this;
    if (this.#delayedQuestion !== undefined) this.#respond(this.#delayedQuestion);
    this.#delayedQuestion = undefined;
    const options = { ...this.options, name: machine.name };
    for (;;) {
      const directories = [toRecoveryDirectory(machine)];
      const step: RecoveryStep = planRecovery({
        ...this.#progress,
        options,
        directories,
        revisionAfter: (newest) => newest + 1,
      });
      switch (step.kind) {
        case "ask":
          if (step.query.about === "laterSurvey" || step.query.about === "laterWitness") {
            this.#delayedQuestion = step.query;
            return step.query.about;
          }
          this.#respond(step.query);
          break;
        case "confirm":
          this.#check(step.plan);
          this.#progress = { responses: {}, confirmedPlan: step.plan };
          return "prompt";
        case "order":
          return void this.#storeIntent(step.plan);
        case "refuse":
          machine.world.recordEvent(`recover refuses at ${machine.name}: ${step.refusal.kind}`);
          return step.refusal;
        case "finish":
        case "end-dry-run":
          return undefined;
      }
    }
  }

  #respond(question: RecoveryQuery): void {
    const response = "survey" in question ? readWitness(this.machine, question.survey) : this.#survey();
    this.#progress = {
      ...this.#progress,
      responses: { ...this.#progress.responses, [question.about]: response },
    };
  }

  #survey(): Survey {
    const local = localCopies(this.machine);
    const readable = local.filter(({ kind }) => this.canReadBackup || kind !== "backup");
    const { survey: readableSurvey, dataCopies: holders } = surveyFrom(this.machine, readable);
    const unread = readable.length < local.length ? [UNREAD_BACKUP] : [];
    const survey = { ...readableSurvey, gaps: [...readableSurvey.gaps, ...unread] };
    this.#copiesBySurvey.set(survey, holders);
    return survey;
  }

  get #isDefault(): boolean {
    return this.options.use === undefined && this.options.keep !== true;
  }

  #check(plan: RecoveryPlan): void {
    // After a wait the disks are no longer those of the survey. `checkRecoveryIntent` checks such a plan.
    if (plan.kind === "keep-side" || this.machine.world.now > this.#startedAt) return;
    const holders = this.#copiesBySurvey.get(plan.survey)!;
    checkChoice(plan.chosen, plan.survey, holders, this.#isDefault);
    checkWitnessFinding(plan, holders.get(plan.chosen)!);
  }

  #storeIntent(plan: RecoveryPlan): void {
    const { machine } = this;
    const { world, disk } = machine;
    if (plan.otherSide !== undefined) confirmLossOfSide(machine, plan.otherSide);
    if (plan.kind === "keep-side") {
      world.recordEvent(`${machine.name} keeps its side`);
      disk.inPlaceIntent = createKeepIntent(plan, world.now);
      return;
    }
    const holders = this.#copiesBySurvey.get(plan.survey)!;
    if (this.#isDefault) checkRecoveryIntent(machine, plan, holders.get(plan.chosen)!, this.#startedAt);
    if (plan.isInPlace) storeInPlaceIntent(machine, plan, holders);
    else stageRestore(machine, plan, holders);
    if (!plan.mayBeClone) world.witnessStore.delete(machine, plan.survey.witnessObjects ?? []);
  }
}

/**
 * Runs `quorate recover` as an operator who confirms at once, and does what a refusal advises: goes to the
 * machine with the more up-to-date copy, or chooses a copy.
 *
 * @returns Why nothing was done.
 */
export function recover(
  machine: Machine,
  options: RecoveryOptions = {},
): RecoveryRefusal["kind"] | undefined {
  const command = new RecoverCommand(machine, options);
  let refusal = command.run();
  while (typeof refusal === "string") refusal = command.run();
  switch (refusal?.kind) {
    case "copy-elsewhere":
      return recover(
        machine.world.machines.find(({ name }) => name === refusal.member)!,
        options,
      );
    case "no-newest-cluster":
      return recover(machine, { ...options, use: refusal.copies[0] });
    case "unreadable-witness":
    case "unreadable-copies":
      return recover(machine, { ...options, use: refusal.chosen });
    case "restore-while-running":
      machine.end();
      return recover(machine, { ...options, use: refusal.chosen });
    default:
      return refusal?.kind;
  }
}

/** The options of an operator who insists on any copy that is here. */
export function useAnyCopy(machine: Machine): RecoveryOptions {
  const local = localCopies(machine);
  return { use: local.length === 0 ? undefined : randomPick(machine.world.prng, local).name };
}

/**
 * `quorate recover --keep`, by an operator who knows of a split brain.
 *
 * @returns Why nothing was done.
 */
export function keepSide(machine: Machine): string | undefined {
  const refusal = new RecoverCommand(machine, { dryRun: true }).run();
  const isSplit = typeof refusal === "object" && refusal.kind === "split-brain";
  return isSplit ? recover(machine, { keep: true }) : "no split brain";
}

function toRecoveryDirectory({ name, disk, node, world, flags }: Machine): RecoveryDirectory {
  return {
    path: name,
    record: disk.record,
    ids: disk.data ?? flags.explicitIds,
    isSeparateNode: world.isSeparateNode,
    isRunning: node !== undefined,
    hasUnfinishedRecovery: (disk.stagedRestore ?? disk.inPlaceIntent) !== undefined,
    hasEtcdData: disk.etcd !== undefined,
  };
}

function readWitness(machine: Machine, { witnessObjects = [] }: Survey): WitnessReading {
  const { witnessStore: objects } = machine.world;
  if (objects.faults.get(machine) === "down") return { objects: witnessObjects.map(() => "down"), notes: [] };
  return {
    objects: witnessObjects.map((object) => objects.read(object)),
    notes: witnessObjects.flatMap((object) => objects.notesOf(object)),
  };
}

function confirmLossOfSide({ world }: Machine, { clusterId }: Ancestor): void {
  world.confirmLoss(
    world.origins.filter(({ identity }) => identity?.clusterId === clusterId),
    world.now + KEEP_GRACE_MS + 1000,
  );
}

function storeInPlaceIntent(machine: Machine, plan: NewClusterPlan, holders: CopiesByDescription): void {
  const { world, disk, name } = machine;
  const inUse = [...holders.values()].filter(({ kind }) => kind !== "quarantined");
  world.confirmLoss(inUse.map((dataCopy) => dataCopy.disk.data!.origin!));
  world.recordEvent(`${name} is recovered in place`);
  disk.inPlaceIntent = createInPlaceIntent(plan, 2n * world.nextId() + 1n, world.now);
}

function stageRestore(machine: Machine, plan: NewClusterPlan, holders: CopiesByDescription): void {
  const { chosen, member } = plan;
  const { world, disk, name } = machine;
  const { record } = disk;
  const data = holders.get(chosen)!.disk.data!;
  const memberId = (member.id ?? world.nextId()) as MemberId;
  const clusterId = 2n * world.nextId() + 1n;
  const own = record.identity ? [lineageOf(record, record.identity.clusterId)] : [];
  const inUse = [...holders].filter(([, { kind }]) => kind !== "quarantined");
  const replaced = [
    data.origin!,
    ...inUse.map(([, dataCopy]) => dataCopy.disk.data!.origin!),
    ...own.flatMap((lineage) => world.originsOf(lineage)),
  ];
  const origin = world.newOrigin("recovered", [...replaced, ...replaced.flatMap(({ replaces }) => replaces)]);
  const others = [...own, ...inUse.map(([{ lineage }]) => ({ ...lineage, ancestors: [] }))];
  const fork = { ...endOf(data), revision: lastAppliedEntry(data).revision };
  const { peerUrls, formerPeers } = recoveredMemberUrls(plan);
  const log = [firstEntry(clusterId, [{ id: memberId, name, peerUrls, clientUrls: [] }], lastEntry(data))];
  const ids = { memberId, clusterId };
  world.recoveries.push({ origin, writes: lastEntry(data).writes });
  world.confirmLoss(origin.replaces);
  world.recordEvent(`${name} is recovered from ${chosen.name} as ${origin.name}`);
  disk.stagedRestore = {
    data: { ...ids, origin, term: 1, commit: 1, starts: 0, log },
    quarantined: withDataQuarantined(disk),
    record: {
      ...NO_RECORD,
      identity: { ...ids, name, cluster: clusterNameOf(machine), origin: "founder", hasRun: true, peers: [] },
      membership: {
        state: "active",
        admittedId: admittedIdOf(record.membership) === memberId ? memberId : undefined,
      },
      lineage: {
        clusterId,
        ancestors: ancestorsAfterRecovery(chosen.lineage, fork, others, world.now),
        restoredIndex: fork.index,
      },
      addresses: { formerPeers },
    },
  };
}
