import {
  inPlaceOrderFor,
  joinAnswers,
  keepOrderFor,
  lossLines,
  planRecovery,
  type InPlaceOrder,
  type Plan,
  type RecoveryFacts,
  type RecoveryDirectory,
  type RecoveryRefusal,
  type RecoveryStep,
  type SurveyAnswer,
} from "@quorate/lifecycle";
import { ancestorIn, KEEP_GRACE_MS, type Ancestor, type Lineage } from "@quorate/lineage";
import { answerOfCopy, answerOfStatus } from "@quorate/raft-node";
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
  readonly prompted?: () => Promise<void>;
  /** Called right before the order is stored. */
  readonly ordering?: () => void;
}

type Position = Pick<AcknowledgedWrite, "clusterId" | "revision">;

/** A plan to which the operator has said yes. */
interface Consent {
  readonly shown: string;
  readonly at: number;
  /** The copies that answered during the whole command. Their writes need not be lost. */
  readonly reached: readonly Position[];
  /** For `--keep`: the other side of the split brain, and the clusters whose writes it has taken over. Each has where this side leaves it. */
  readonly given: readonly Position[];
}

/** Runs the commands, and says yes to every plan. */
export class Operator {
  /** `quorate recover` is interrupted after this many more changes of the directory. */
  stepsLeft = Infinity;
  /** The machine whose data the last plan has chosen. */
  source: Machine | undefined;
  readonly #consents: Consent[] = [];

  constructor(private readonly world: World) {}

  /** Whether a plan has named the loss of this write. */
  hasGivenUp({ clusterId, revision, sentAt }: AcknowledgedWrite): boolean {
    return this.#consents.some(({ shown, at, reached, given }) => {
      const isOfRival = given.some((one) => one.clusterId === clusterId && one.revision < revision);
      if (isOfRival && sentAt <= at + KEEP_GRACE_MS) return true;
      if (sentAt > at) return false;
      const isReached = reached.some((copy) => copy.clusterId === clusterId && copy.revision >= revision);
      return !isReached && revision > Number(/May be lost: writes after revision (\d+)/.exec(shown)?.[1]);
    });
  }

  /** `quorate site failover s`, through a gateway beside this machine. @param asked Called while the question is open. */
  async failOver(at: Machine, asked: () => void): Promise<void> {
    const { world } = this;
    const { network, subjects } = world;
    const name = `operator at ${at.name}`;
    const clock = world.newProcess();
    const binding = new ClusterBinding({}, { clock, logger: world.loggerOf(name) });
    const transport = clock.over(network.connect(name, withinCluster(binding, false)));
    const gateway = new SimulatedGateway({ id: 1n, timeoutMs: 7000 }, { time: clock, subjects, transport });
    void binding.watch(transport, subjects);
    await world.pass(1000);
    const order = (
      request: quorate.api.v1.SiteRequest.$Properties,
    ): Promise<quorate.api.v1.SiteResponse | undefined> =>
      world.answerOf((done) =>
        gateway.failOver(SiteRequest.encode(request).finish(), (outcome) => {
          world.note(`${name}: site failover`, outcome.kind === "ok" ? request : outcome);
          done(outcome.kind === "ok" ? SiteResponse.decode(outcome.bytes) : undefined);
        }),
      );
    const plan = await order({ site: "s", dryRun: true });
    if (plan !== undefined && plan.source !== "") {
      this.source = world.machines.find((machine) => machine.name === plan.source);
      const before = this.#copiesNear(at).filter(
        ({ clusterId }) => clusterId === binding.clusterIdentity?.clusterId,
      );
      asked();
      await order({ site: plan.site, source: plan.source });
      const reached = before.filter(
        ({ machine, process }) => machine.process === process || machine === this.source,
      );
      this.#confirm(plan.notes, reached);
    }
    clock.kill();
    network.crash(name);
  }

  /** `quorate recover` on this machine, and then on the one that it names. */
  async recover(at: Machine, keep: boolean, events: CommandEvents = {}): Promise<void> {
    const { world } = this;
    world.note(`operator at ${at.name}: recover${keep ? " --keep" : ""}`);
    try {
      const refusal = await this.#hostPlanner(at, keep, events);
      if (refusal !== undefined) {
        world.note(`operator is refused: ${refusal.kind}`);
        const named = world.live.find(
          ({ name }) => refusal.kind === "copy-elsewhere" && refusal.member === name,
        );
        if (named !== undefined) await this.recover(named, keep, events);
        return;
      }
      // A running member stops for the order, and carries it out itself.
      await world.until(() => at.process === undefined || at.volume.order === undefined, 20_000);
      if (at.process === undefined) await at.continueLog((what) => this.#stepped(what));
    } catch (error) {
      if (!(error instanceof Crashed)) throw error;
    }
  }

  /** @returns `undefined` once the machine has an order. */
  async #hostPlanner(
    at: Machine,
    keep: boolean,
    events: CommandEvents,
  ): Promise<RecoveryRefusal | undefined> {
    const { world } = this;
    const options = { keep, bumpRevision: Math.floor(world.now) % 2 === 0 ? 1e9 : undefined };
    const revisionAfter = (newest: number): number => revisionAfterFailover(newest, world.now);
    let known: Pick<RecoveryFacts, "answers" | "confirmed"> = { answers: {} };
    for (;;) {
      const step: RecoveryStep = planRecovery({
        ...known,
        options,
        revisionAfter,
        directories: [directoryOf(at)],
      });
      switch (step.kind) {
        case "refuse":
          return step.refusal;
        case "finish":
        case "end-dry-run":
          return undefined;
        case "ask": {
          const { about } = step.question;
          if (about === "laterSurvey") await world.pass(LEADER_LOSS_MS);
          const isSurvey = about === "survey" || about === "laterSurvey";
          const answer = isSurvey
            ? joinAnswers({ inUse: this.#ask(at), backups: [], quarantined: [] }, keep)
            : NO_WITNESS;
          known = { ...known, answers: { ...known.answers, [about]: answer } };
          break;
        }
        case "confirm":
          await events.prompted?.();
          known = { answers: {}, confirmed: step.plan };
          break;
        case "order": {
          const order = this.#orderFor(step.plan, at);
          events.ordering?.();
          at.volume.order = order;
          this.#stepped("stores the order");
          return undefined;
        }
      }
    }
  }

  #orderFor(plan: Plan, at: Machine): InPlaceOrder {
    const { world } = this;
    if (plan.kind === "keep-side") {
      this.#confirm([], [], this.#sideOf(plan.otherSide, plan.lineage));
      return keepOrderFor(plan, world.now);
    }
    const { chosen, otherSide } = plan;
    if (!plan.isInPlace) throw new HistoryViolation(`the whole data of ${at.name} can't go on in place`);
    const reached = this.#copiesNear(at).filter(({ clusterId }) => clusterId === chosen.lineage.clusterId);
    this.#confirm(lossLines(plan.losses), reached, otherSide && this.#sideOf(otherSide, chosen.lineage));
    this.source = at;
    return inPlaceOrderFor(plan, world.drawId(), world.now);
  }

  /** A running raft-node tells only of its own cluster. For a stopped one the command asks the brokers about each listed member. */
  #ask(at: Machine): SurveyAnswer[] {
    const { node, folder, volume } = at;
    const { record } = volume;
    if (record.membership.state !== "active") return [];
    const own = node
      ? answerOfStatus(node.status(), record, folder)
      : answerOfCopy(volume.copy(), record, { folder, where: folder });
    const others = this.#copiesNear(at)
      .filter(({ machine, memberId }) => machine !== at && own.members!.some(({ id }) => id === memberId))
      .filter(({ clusterId }) => node === undefined || clusterId === own.copy.lineage.clusterId);
    return [
      { ...own, copy: { ...own.copy, memberId: volume.member!.id } },
      ...others.map((status) => answerOfStatus(status, record, undefined)),
    ];
  }

  #copiesNear(at: Machine) {
    return this.world.machines.flatMap((machine) => {
      const { node, process } = machine;
      return node && this.world.areLinked(at, machine) ? { ...node.status(), machine, process } : [];
    });
  }

  #confirm(lines: readonly string[], reached: readonly Position[], given: readonly Position[] = []): void {
    const shown = lines.join(" ");
    this.world.note(
      `operator confirms: ${lines.filter((line) => /lost|LOST|data of|copy of/.test(line)).join(" ")}`,
    );
    this.#consents.push({ shown, at: this.world.now, reached, given });
  }

  #sideOf({ clusterId }: Ancestor, kept: Lineage): Position[] {
    const lineages = this.world.machines.map(({ volume }) => volume.record.lineage);
    const ancestors = lineages.find((one) => one?.clusterId === clusterId)?.ancestors ?? [];
    return [{ clusterId }, ...ancestors.filter((one) => one.clusterId !== kept.clusterId)].map((one) => ({
      clusterId: one.clusterId,
      revision: ancestorIn(kept, one)?.fork?.revision ?? 0,
    }));
  }

  #stepped(what: string): void {
    this.world.note(`the command ${what}`);
    if ((this.stepsLeft -= 1) === 0) throw new Crashed();
  }
}

function directoryOf({ folder, volume, process }: Machine): RecoveryDirectory {
  return {
    path: folder,
    record: volume.record,
    ids: volume.anchor,
    isSeparateNode: true,
    isRunning: process !== undefined,
    hasUnfinishedRecovery: volume.order !== undefined,
    hasEtcdData: false,
  };
}
