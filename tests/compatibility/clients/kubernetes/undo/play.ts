/** Plays one scenario, from the empty namespace to the verdict. */
import type { ProcessResult } from "../../../../harness/child-process";
import type { Cluster } from "./cluster";
import { History } from "./history";
import { SETTINGS } from "./manifests";
import type { NamespaceApi } from "./namespace-api";
import type { Objects } from "./objects";
import type { Scenario } from "./scenario";
import { letControllersAct, settle } from "./settle";
import { takeBack, UndoCommand, type Plan } from "./undo-command";
import { existenceTest, lossesOf, restorableKeys, type Loss } from "./verdict";

export async function play(scenario: Scenario, cluster: Cluster): Promise<void> {
  const api = cluster.namespace(`seed${scenario.seed}`);
  const history = new History(scenario, api, cluster.probes);
  const past = await history.build();
  const command = new UndoCommand(cluster.address, api.name, await cluster.flagsOfPast(past.revision));
  const live = await history.corrupt();
  await new Recovery(scenario, cluster, api, command, past.objects, live.objects).run();
}

/** The operator's part: the dry run, whatever it demands, and the undo. */
class Recovery {
  /** The error output of all commands, for the message of a failure. */
  #transcript = "";

  constructor(
    private readonly scenario: Scenario,
    private readonly cluster: Cluster,
    private readonly api: NamespaceApi,
    private readonly command: UndoCommand,
    private readonly past: Objects,
    /** What exists just before the undo. */
    private readonly live: Objects,
  ) {}

  async run(): Promise<void> {
    const { scenario, cluster, past, live } = this;
    const plan = await this.command.plan();
    const promised = this.#promisesOf(plan);
    if (plan.confirm.length > 0) await this.#demandRefusal(plan);
    const done = await (plan.confirm.includes("controllers-stopped")
      ? cluster.withoutControllers(() => this.#undo(plan, false))
      : this.#undo(plan, true));
    const { objects } = await settle(this.api, cluster.probes, [live, promised]);
    this.#demandNone("The undo has harmed live objects", lossesOf(live, objects).map(lossText));
    this.#demandNone("The undo hasn't kept its promise", lossesOf(promised, objects).map(lossText));
    this.#checkExitCode(done);
    const orphans = plan.written.filter((key) => !promised.has(key));
    if (orphans.length > 0) this.#demandFailure(orphans, done);
    const settings = `/registry/configmaps/${this.api.name}/${SETTINGS}`;
    if (scenario.deleted === "part" && promised.has(settings)) await this.#takeBack(done);
    const isSimple = scenario.encryption !== "everything" && past.keys().every(existenceTest(past, live));
    if (isSimple) expect(done.exitCode).toBe(0);
  }

  /** Returns the written objects that must stay: all but those that have no owner any more. */
  #promisesOf({ written }: Plan): Objects {
    const { past, live, scenario } = this;
    const forgotten = restorableKeys(past, live, scenario.encryption).filter((key) => !written.includes(key));
    this.#demandNone("The plan leaves out objects that can come back", forgotten);
    this.#demandNone(
      "The plan has keys that the namespace didn't have",
      written.filter((key) => !past.has(key)),
    );
    const canExist = existenceTest(past, live);
    return new Map(written.filter(canExist).map((key) => [key, past.get(key)!]));
  }

  /**
   * Only a missing object that is encrypted may be written without its owner. Kubernetes deletes it again,
   * and the command must fail.
   */
  #demandFailure(orphans: readonly string[], { exitCode }: ProcessResult): void {
    const { encryption } = this.scenario;
    const isHidden = (key: string): boolean =>
      !this.live.has(key) &&
      (encryption === "everything" || (encryption === "secrets" && this.past.get(key)!.kind === "Secret"));
    this.#demandNone(
      "The plan has objects whose owner it knows to be gone",
      orphans.filter((key) => !isHidden(key)),
    );
    expect(exitCode).toBe(1);
  }

  async #demandRefusal(plan: Plan): Promise<void> {
    if (this.scenario.encryption === "nothing") expect(plan.confirm).toEqual(["controllers-stopped"]);
    expect(await this.command.carryOut({ ...plan, confirm: [] })).toMatchObject({ exitCode: 1 });
    expect((await this.command.plan()).written).toEqual(plan.written);
  }

  async #undo(plan: Plan, hasControllers: boolean): Promise<ProcessResult> {
    const { interruptedAt } = this.scenario;
    if (interruptedAt !== undefined) {
      const { signal, stderr } = await this.command.interrupt(plan, interruptedAt);
      this.#transcript += `${stderr}(killed)\n`;
      expect(signal).toBe("SIGKILL");
      if (hasControllers) await letControllersAct(this.api, this.cluster.probes);
    }
    const done = await this.command.carryOut(plan);
    this.#transcript += done.stderr;
    return done;
  }

  async #takeBack(undo: ProcessResult): Promise<void> {
    const settings = async () => (await this.api.find("ConfigMap", SETTINGS))?.data;
    expect(await settings()).toEqual({ text: "original" });
    const done = await takeBack(undo);
    this.#transcript += done.stderr;
    this.#checkExitCode(done);
    expect(await settings()).toEqual({ text: "edited" });
  }

  #checkExitCode({ exitCode, stdout }: ProcessResult): void {
    const isWhole = !/^skip-(?!managed|\S+ \/registry\/events\/)/m.test(stdout);
    this.#demandNone("The exit code is wrong", exitCode === (isWhole ? 0 : 1) ? [] : [`${exitCode}`]);
  }

  #demandNone(failure: string, findings: readonly string[]): void {
    if (findings.length === 0) return;
    const scenario = `QUORATE_SEED=${this.scenario.seed}: ${JSON.stringify(this.scenario)}`;
    throw new Error([`${failure}:`, ...findings.slice(0, 30), "", scenario, this.#transcript].join("\n"));
  }
}

function lossText({ key, problem }: Loss): string {
  return `${key} ${problem}`;
}
