import {
  createInPlaceIntent,
  buildSurvey,
  createKeepIntent,
  recoveryLossLines,
  planRecovery,
  type RecoveryIntent,
  type RecoveryPlan,
  type RecoveryInput,
  type RecoveryDirectory,
  type RecoveryRefusal,
  type RecoveryStep,
  type SurveyResponse,
} from "@quorate/lifecycle";
import { findAncestor, KEEP_GRACE_MS, type Ancestor, type Lineage } from "@quorate/lineage";
import { surveyFromCopy, surveyFromStatus } from "@quorate/raft-node";
import { revisionAfterFailover } from "@quorate/restore";
import { quorate } from "@quorate/protocol";
import { ClusterBinding } from "@quorate/service";
import { withinCluster } from "../../../libs/service/src/one-cluster/cluster-link";
import { HistoryViolation } from "../../consistency/checkers/violation";
import { SimulatedGateway } from "../simulated-gateway";
import type { AcknowledgedWrite } from "./clients";
import { Crashed } from "./environment";
import type { Machine } from "./machine";
import type { World } from "./world";

const { SiteRequest, SiteResponse } = quorate.api.v1;

const LEADER_LOSS_MS = 3000;
const NO_WITNESS = { objects: [], notes: [] };

/** The moments of `quorate recover` at which accidents strike. */
interface CommandEvents {
  /** Runs while the prompt is open. */
  readonly whilePrompting?: () => Promise<void>;
  /** Called right before the recovery intent is stored. */
  readonly beforeStoringIntent?: () => void;
}

type Position = Pick<AcknowledgedWrite, "clusterId" | "revision">;

/** A plan that the operator has confirmed. */
interface ConfirmedPlan {
  readonly shownText: string;
  readonly at: number;
  /** The copies that answered during the whole command. Their writes need not be lost. */
  readonly reachableCopies: readonly Position[];
  /**
   * For `--keep`: the other side of the split brain, and the clusters whose writes it has taken over, each
   * with the revision at which the kept side forks from it.
   */
  readonly abandonedSides: readonly Position[];
}

/** Runs the commands, and says yes to every plan. */
export class Operator {
  /** `quorate recover` is interrupted after this many more changes of the directory. */
  stepsLeft = Infinity;
  /** The machine whose data the last plan has chosen. */
  source: Machine | undefined;
  readonly #confirmedPlans: ConfirmedPlan[] = [];

  constructor(private readonly world: World) {}

  /** Whether a plan has named the loss of this write. */
  hasAcceptedLossOf({ clusterId, revision, sentAt }: AcknowledgedWrite): boolean {
    return this.#confirmedPlans.some(({ shownText, at, reachableCopies, abandonedSides }) => {
      const isOfRival = abandonedSides.some(
        (side) => side.clusterId === clusterId && side.revision < revision,
      );
      if (isOfRival && sentAt <= at + KEEP_GRACE_MS) return true;
      if (sentAt > at) return false;
      const isReached = reachableCopies.some(
        (copy) => copy.clusterId === clusterId && copy.revision >= revision,
      );
      return !isReached && revision > Number(/May be lost: writes after revision (\d+)/.exec(shownText)?.[1]);
    });
  }

  /**
   * Runs `quorate site failover s` through a gateway beside this machine.
   *
   * @param onPrompt Called while the prompt is open.
   */
  async failOver(origin: Machine, onPrompt: () => void): Promise<void> {
    const { world } = this;
    const { network, subjects } = world;
    const name = `operator at ${origin.name}`;
    const clock = world.newProcess();
    const binding = new ClusterBinding({}, { clock, logger: world.createLogger(name) });
    const transport = clock.wrapTransport(network.connect(name, withinCluster(binding, false)));
    const gateway = new SimulatedGateway({ id: 1n, timeoutMs: 7000 }, { time: clock, subjects, transport });
    void binding.watch(transport, subjects);
    await world.advance(1000);
    const requestFailover = (
      request: quorate.api.v1.SiteRequest.$Properties,
    ): Promise<quorate.api.v1.SiteResponse | undefined> =>
      world.awaitResponse((done) =>
        gateway.failOver(SiteRequest.encode(request).finish(), (outcome) => {
          world.trace(`${name}: site failover`, outcome.kind === "ok" ? request : outcome);
          done(outcome.kind === "ok" ? SiteResponse.decode(outcome.bytes) : undefined);
        }),
      );
    const plan = await requestFailover({ site: "s", dryRun: true });
    if (plan !== undefined && plan.source !== "") {
      this.source = world.machines.find((machine) => machine.name === plan.source);
      const before = this.#reachableCopies(origin).filter(
        ({ clusterId }) => clusterId === binding.clusterIdentity?.clusterId,
      );
      onPrompt();
      await requestFailover({ site: plan.site, source: plan.source });
      const reached = before.filter(
        ({ machine, process }) => machine.process === process || machine === this.source,
      );
      this.#confirm(plan.notes, reached);
    }
    clock.kill();
    network.crash(name);
  }

  /** `quorate recover` on this machine, and then on the one that it names. */
  async recover(machine: Machine, keep: boolean, events: CommandEvents = {}): Promise<void> {
    const { world } = this;
    world.trace(`operator at ${machine.name}: recover${keep ? " --keep" : ""}`);
    try {
      const refusal = await this.#runPlanner(machine, keep, events);
      if (refusal !== undefined) {
        world.trace(`operator is refused: ${refusal.kind}`);
        const named = world.liveMachines.find(
          ({ name }) => refusal.kind === "copy-elsewhere" && refusal.member === name,
        );
        if (named !== undefined) await this.recover(named, keep, events);
        return;
      }
      // A running member stops for the recovery intent, and carries it out itself.
      await world.until(
        () => machine.process === undefined || machine.volume.recoveryIntent === undefined,
        20_000,
      );
      if (machine.process === undefined) await machine.continueLog((what) => this.#afterStep(what));
    } catch (error) {
      if (!(error instanceof Crashed)) throw error;
    }
  }

  /**
   * Runs the real planner, and answers its questions.
   *
   * @returns The refusal, or `undefined` once the machine has a recovery intent.
   */
  async #runPlanner(
    machine: Machine,
    keep: boolean,
    events: CommandEvents,
  ): Promise<RecoveryRefusal | undefined> {
    const { world } = this;
    const options = { keep, bumpRevision: Math.floor(world.now) % 2 === 0 ? 1e9 : undefined };
    const revisionAfter = (newest: number): number => revisionAfterFailover(newest, world.now);
    let progress: Pick<RecoveryInput, "responses" | "confirmedPlan"> = { responses: {} };
    for (;;) {
      const step: RecoveryStep = planRecovery({
        ...progress,
        options,
        revisionAfter,
        directories: [toRecoveryDirectory(machine)],
      });
      switch (step.kind) {
        case "refuse":
          return step.refusal;
        case "finish":
        case "end-dry-run":
          return undefined;
        case "ask": {
          const { about } = step.query;
          if (about === "laterSurvey") await world.advance(LEADER_LOSS_MS);
          const isSurvey = about === "survey" || about === "laterSurvey";
          const response = isSurvey
            ? buildSurvey({ inUse: this.#survey(machine), backups: [], quarantined: [] }, keep)
            : NO_WITNESS;
          progress = { ...progress, responses: { ...progress.responses, [about]: response } };
          break;
        }
        case "confirm":
          await events.whilePrompting?.();
          progress = { responses: {}, confirmedPlan: step.plan };
          break;
        case "order": {
          const intent = this.#createIntent(step.plan, machine);
          events.beforeStoringIntent?.();
          machine.volume.recoveryIntent = intent;
          this.#afterStep("stores the order");
          return undefined;
        }
      }
    }
  }

  #createIntent(plan: RecoveryPlan, machine: Machine): RecoveryIntent {
    const { world } = this;
    if (plan.kind === "keep-side") {
      this.#confirm([], [], this.#abandonedSide(plan.otherSide, plan.lineage));
      return createKeepIntent(plan, world.now);
    }
    const { chosen, otherSide } = plan;
    if (!plan.isInPlace) throw new HistoryViolation(`the whole data of ${machine.name} can't go on in place`);
    const reached = this.#reachableCopies(machine).filter(
      ({ clusterId }) => clusterId === chosen.lineage.clusterId,
    );
    this.#confirm(
      recoveryLossLines(plan.losses),
      reached,
      otherSide && this.#abandonedSide(otherSide, chosen.lineage),
    );
    this.source = machine;
    return createInPlaceIntent(plan, world.randomId(), world.now);
  }

  /**
   * Surveys the members. A running raft-node reports only on its own cluster. For a stopped one, the command
   * queries each listed member through the brokers.
   */
  #survey(origin: Machine): SurveyResponse[] {
    const { node, directory, volume } = origin;
    const { record } = volume;
    if (record.membership.state !== "active") return [];
    const own = node
      ? surveyFromStatus(node.status(), record, directory)
      : surveyFromCopy(volume.copy(), record, { directory, where: directory });
    const others = this.#reachableCopies(origin)
      .filter(({ machine, memberId }) => machine !== origin && own.members!.some(({ id }) => id === memberId))
      .filter(({ clusterId }) => node === undefined || clusterId === own.copy.lineage.clusterId);
    return [
      { ...own, copy: { ...own.copy, memberId: volume.member!.id } },
      ...others.map((status) => surveyFromStatus(status, record, undefined)),
    ];
  }

  #reachableCopies(origin: Machine) {
    return this.world.machines.flatMap((machine) => {
      const { node, process } = machine;
      return node && this.world.areLinked(origin, machine) ? { ...node.status(), machine, process } : [];
    });
  }

  #confirm(
    lines: readonly string[],
    reachableCopies: readonly Position[],
    abandonedSides: readonly Position[] = [],
  ): void {
    const shown = lines.join(" ");
    this.world.trace(
      `operator confirms: ${lines.filter((line) => /lost|LOST|data of|copy of/.test(line)).join(" ")}`,
    );
    this.#confirmedPlans.push({ shownText: shown, at: this.world.now, reachableCopies, abandonedSides });
  }

  #abandonedSide({ clusterId }: Ancestor, keptLineage: Lineage): Position[] {
    const lineages = this.world.machines.map(({ volume }) => volume.record.lineage);
    const ancestors = lineages.find((lineage) => lineage?.clusterId === clusterId)?.ancestors ?? [];
    const abandoned = [
      { clusterId },
      ...ancestors.filter((ancestor) => ancestor.clusterId !== keptLineage.clusterId),
    ];
    return abandoned.map((cluster) => ({
      clusterId: cluster.clusterId,
      revision: findAncestor(keptLineage, cluster)?.fork?.revision ?? 0,
    }));
  }

  #afterStep(what: string): void {
    this.world.trace(`the command ${what}`);
    this.stepsLeft -= 1;
    if (this.stepsLeft === 0) throw new Crashed();
  }
}

function toRecoveryDirectory({ directory, volume, process }: Machine): RecoveryDirectory {
  return {
    path: directory,
    record: volume.record,
    ids: volume.anchor,
    isSeparateNode: true,
    isRunning: process !== undefined,
    hasUnfinishedRecovery: volume.recoveryIntent !== undefined,
    hasEtcdData: false,
  };
}
