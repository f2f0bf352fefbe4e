import {
  ancestorIn,
  findSignOfLife,
  KEEP_GRACE_MS,
  signOfLifeText,
  withLossConfirmed,
  type Ancestor,
  type Lineage,
  type InPlaceOrder,
} from "@quorate/lifecycle";
import type { DataPlace } from "@quorate/member-folder";
import { quorate } from "@quorate/protocol";
import { ClusterBinding } from "@quorate/service";
import { withinCluster } from "../../../libs/service/src/one-cluster/cluster-link";
import {
  isInPlace,
  revisionOf,
  inPlaceOrderFor,
} from "../../../services/quorate/src/admin/recover/plan-recovery";
import {
  choose,
  CopyElsewhereError,
  otherSideAmong,
  planLines,
  sideIn,
} from "../../../services/quorate/src/admin/recover/recover-command";
import { answerOfCopy } from "../../../services/quorate/src/admin/recover/stopped-copies";
import { answerOfStatus, survey } from "../../../services/quorate/src/admin/recover/survey";
import type { SurveyAnswer } from "../../../services/quorate/src/admin/recover/survey-answer";
import { CommandError } from "../../../services/quorate/src/terminal/command-error";
import { HistoryViolation } from "../../checkers/violation";
import { SimulatedGateway } from "../simulated-gateway";
import type { AcknowledgedWrite } from "./clients";
import { Crashed } from "./environment";
import type { Machine } from "./machine";
import type { World } from "./world";

const { SiteRequest, SiteResponse } = quorate.api.v1;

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
    const [name, clock] = [`operator at ${at.name}`, world.newProcess()];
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

  /** `quorate recover` on this machine, and then on the one that it names. @param asked Called while the question is open. */
  async recover(at: Machine, keep: boolean, asked?: () => void): Promise<void> {
    const { world } = this;
    world.note(`operator at ${at.name}: recover${keep ? " --keep" : ""}`);
    try {
      if (at.volume.order === undefined) {
        const order = await this.#plan(at, keep);
        asked?.();
        at.volume.order = order;
        this.#stepped("stores the order");
      }
      // A running member stops for the order, and carries it out itself.
      await world.until(() => at.process === undefined || at.volume.order === undefined, 20_000);
      if (at.process === undefined) await at.continueLog((what) => this.#stepped(what));
    } catch (error) {
      if (error instanceof Crashed) return;
      if (!(error instanceof CommandError)) throw error;
      world.note(`operator: ${error.message}`);
      const named = world.live.find(
        ({ name }) => error instanceof CopyElsewhereError && error.member === name,
      );
      if (named !== undefined) await this.recover(named, keep, asked);
    }
  }

  /** Goes the way of `recover` in `recover-command.ts`, without its files and its terminal. */
  async #plan(at: Machine, keep: boolean): Promise<InPlaceOrder> {
    const { world } = this;
    const { folder, volume } = at;
    const read = (): ReturnType<DataPlace["read"]> => volume.record;
    const place = { folder, nodeDir: folder, isSeparateNode: true, read, write: () => Promise.resolve() };
    const side = sideIn(place, volume.anchor?.clusterId);
    if (side !== undefined && !keep) throw new CommandError("This cluster is one side of a split brain.");
    if (side?.isFenced === false) {
      this.#confirm([], [], this.#sideOf(side.otherSide, side.lineage));
      return { lineage: withLossConfirmed(side.lineage, side.otherSide, world.now), isSource: false };
    }
    const reader = {
      askFolder: () => Promise.resolve(this.#ask(at)),
      readQuarantined: () => Promise.resolve([]),
    };
    const found = await survey([folder], [], {}, keep, reader);
    const reason = side !== undefined && found.led === undefined ? undefined : findSignOfLife(found);
    if (reason !== undefined) throw new CommandError(`The cluster lives (${signOfLifeText(reason)}).`);
    const chosen = choose(found, { keep }, side !== undefined);
    const otherSide = keep ? (side?.otherSide ?? otherSideAmong(found, chosen)) : undefined;
    const bump = Math.floor(world.now) % 2 === 0 ? 1e9 : undefined;
    const choice = { place, chosen, found, otherSide, name: undefined, bump, cluster: undefined };
    if (!isInPlace(choice.chosen))
      throw new HistoryViolation(`the whole data of ${at.name} can't go on in place`);
    const revision = revisionOf(choice, world.now);
    const reached = this.#copiesNear(at).filter(({ clusterId }) => clusterId === chosen.lineage.clusterId);
    this.#confirm(
      planLines(choice, revision, false),
      reached,
      otherSide && this.#sideOf(otherSide, chosen.lineage),
    );
    this.source = at;
    return inPlaceOrderFor(choice, revision, world.now, world.drawId());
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
