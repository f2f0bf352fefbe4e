/** Plays one scenario, from the empty namespace to the verdict. */
import type { Finished } from "../../../harness/child-process";
import type { Cluster } from "./cluster";
import { History } from "./history";
import { hiddenOrphanKeys, racedKeys } from "./known-losses";
import { SETTINGS } from "./manifests";
import type { NamespaceApi } from "./namespace-api";
import type { Objects } from "./objects";
import type { Scenario } from "./scenario";
import { letControllersAct, settle, type Snapshot } from "./settle";
import { takeBack, UndoCommand, type Plan } from "./undo-command";
import { lossesOf, restorableKeys, type Loss } from "./verdict";

export async function play(scenario: Scenario, cluster: Cluster): Promise<void> {
  const api = cluster.namespace(`seed${scenario.seed}`);
  const history = new History(scenario, api, cluster.probes);
  const past = await history.build();
  const live = await history.damage();
  await new Recovery(scenario, cluster, api, past, live.objects).run();
}

/** The operator's part: the dry run, the undo, and whatever the command advises. */
class Recovery {
  /** The error output of all commands, for the message of a failure. */
  #transcript = "";

  constructor(
    private readonly scenario: Scenario,
    private readonly cluster: Cluster,
    private readonly api: NamespaceApi,
    private readonly past: Snapshot,
    /** What exists just before the undo. */
    private readonly live: Objects,
  ) {}

  async run(): Promise<void> {
    const { scenario, cluster, past, live } = this;
    const plan = await this.#command().plan();
    this.#checkScope(plan);
    const isStopped = plan.hasWarning && scenario.heedsWarning;
    const excused = new Set([
      ...hiddenOrphanKeys(past.objects, live, scenario.encryption),
      ...(isStopped ? [] : racedKeys(past.objects, live, plan.warnsOfChains)),
    ]);
    const promised = new Map(plan.promised.map((key) => [key, past.objects.get(key)!]));

    const done = await (isStopped
      ? cluster.withoutControllers(() => this.#carryOut(this.#command(), plan))
      : this.#undo(plan));
    const losses = await this.#settledLosses(promised);
    const unexcused = losses.filter(({ key }) => !excused.has(key));
    if (!plan.hasWarning || isStopped)
      this.#demandNone("The undo hasn't kept its promise", unexcused.map(lossText));
    if (losses.length === 0) this.#demandSuccess(done);
    // While the controllers are stopped, the command's own check has nothing to find.
    else if (!isStopped) this.#demandReport(done, losses);
    if (unexcused.length > 0)
      await this.#followAdvice(new Map([...promised].filter(([key]) => !excused.has(key))));
    if (scenario.deleted === "part" && promised.has(this.#settingsKey)) await this.#takeBack(done);
  }

  #checkScope({ promised }: Plan): void {
    const { objects } = this.past;
    const forgotten = restorableKeys(objects, this.live).filter((key) => !promised.includes(key));
    this.#demandNone("The plan leaves out objects that can come back", forgotten);
    this.#demandNone(
      "The plan has keys that the namespace didn't have",
      promised.filter((key) => !objects.has(key)),
    );
  }

  async #undo(plan: Plan): Promise<Finished> {
    const { interruptedAt } = this.scenario;
    if (interruptedAt !== undefined) {
      const { signal, stderr } = await this.#command().interrupt(plan, interruptedAt);
      this.#transcript += `${stderr}(killed)\n`;
      expect(signal).toBe("SIGKILL");
      await letControllersAct(this.api, this.cluster.probes);
    }
    return await this.#carryOut(this.#command(), plan);
  }

  /**
   * The error advises to plan again, with `--replace` for the replacements that controllers have made. The warning advises to stop the
   * controllers. Both are needed, because the namespace exists by now, and the garbage collector remembers the late owners as deleted.
   */
  async #followAdvice(promised: Objects): Promise<void> {
    await this.cluster.withoutControllers(async () => {
      const { createdAnew } = await this.#command().plan();
      const command = this.#command(createdAnew.filter((key) => promised.has(key)));
      this.#demandSuccess(await this.#carryOut(command, await command.plan()));
    });
    const losses = await this.#settledLosses(promised);
    this.#demandNone("The undo's advice hasn't helped", losses.map(lossText));
  }

  async #takeBack(undo: Finished): Promise<void> {
    const settings = async () => (await this.api.find("ConfigMap", SETTINGS))?.data;
    expect(await settings()).toEqual({ text: "original" });
    const done = await takeBack(undo);
    this.#transcript += done.stderr;
    this.#demandSuccess(done);
    expect(await settings()).toEqual({ text: "edited" });
  }

  /** @returns The promised objects that are lost. The loss of a live object is never allowed, so it fails here. */
  async #settledLosses(promised: Objects): Promise<Loss[]> {
    const { objects } = await settle(this.api, this.cluster.probes, [this.live, promised]);
    this.#demandNone("The undo has harmed live objects", lossesOf(this.live, objects).map(lossText));
    return lossesOf(promised, objects);
  }

  async #carryOut(command: UndoCommand, plan: Plan): Promise<Finished> {
    const done = await command.carryOut(plan);
    this.#transcript += done.stderr;
    return done;
  }

  #command(replaced: readonly string[] = []): UndoCommand {
    return new UndoCommand(this.cluster.address, this.api.name, this.past.revision, replaced);
  }

  get #settingsKey(): string {
    return `/registry/configmaps/${this.api.name}/${SETTINGS}`;
  }

  #demandReport(done: Finished, losses: readonly Loss[]): void {
    const unreported = losses.filter(({ key }) => done.exitCode !== 1 || !names(done, key));
    this.#demandNone("The undo hasn't reported these losses", unreported.map(lossText));
  }

  #demandSuccess({ exitCode }: Finished): void {
    this.#demandNone("The command has failed", exitCode === 0 ? [] : [`exit code ${exitCode}`]);
  }

  #demandNone(failure: string, findings: readonly string[]): void {
    if (findings.length === 0) return;
    const scenario = `QUORATE_SEED=${this.scenario.seed}: ${JSON.stringify(this.scenario)}`;
    throw new Error([`${failure}:`, ...findings.slice(0, 30), "", scenario, this.#transcript].join("\n"));
  }
}

/** The final check names a loss in the error output. After an interruption, the plan shows an earlier loss as skipped. */
function names({ stdout, stderr }: Finished, key: string): boolean {
  return (
    stderr.split("\n").some((line) => line.startsWith(`${key} `)) ||
    stdout.split("\n").some((line) => line.startsWith("skip-") && line.endsWith(` ${key}`))
  );
}

function lossText({ key, problem }: Loss): string {
  return `${key} ${problem}`;
}
