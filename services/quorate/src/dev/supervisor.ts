import { pause } from "@quorate/base";
import { acceptsConnections, parseHostAndPort } from "@quorate/programs";
import { CommandError } from "../terminal/command-error";
import { withProgress } from "../terminal/progress-line";
import { writeClusterFile, type ClusterProcess } from "../connection/cluster-file";
import { serveControl, type ControlRequest, controlPath } from "./control";
import { markInitialized } from "./data-directory";
import { devClusterCommand } from "../connection/hints";
import { ManagedProcess } from "./managed-process";
import { addMember, removeMember } from "./member-changes";
import { ProcessLog } from "./process-log";
import type { ProcessPlan } from "./process-plan";
import { waitUntilReady } from "./readiness";

export interface SupervisorOptions {
  readonly cluster: string;
  readonly dataDir: string;
  /** Where applications connect. */
  readonly natsUrl: string;
  /** Where the broker itself listens. */
  readonly brokerUrl: string;
  readonly clientUrls: readonly string[];
  /** Returns the processes for the current `topology.json`, in the order of their start. */
  readonly plan: () => readonly ProcessPlan[];
}

export interface SupervisorDependencies {
  /** Prints a line of a process's output. */
  readonly showLine: (name: string, line: string) => void;
  readonly report: (message: string) => void;
  /** Called once the first write has succeeded. */
  readonly ready: (processes: readonly ClusterProcess[]) => void;
}

const BROKER_TIMEOUT_MS = 10_000;
const BROKER_POLL_MS = 50;
/** How long a removed member gets to exit by itself. The others may need its vote until then. */
const LEAVE_GRACE_MS = 10_000;
/** Each service is stopped before those that it depends on. */
const STOP_ORDER = ["backup-agent", "kv-gateway", "watch-fanout", "raft-node", "nats-server"] as const;

/**
 * Runs the processes of a development cluster, and handles the requests of the other `quorate dev` commands.
 */
export class Supervisor {
  #processes: readonly ManagedProcess[];
  #changingMembers = false;
  readonly #stopRequested = Promise.withResolvers<undefined>();
  readonly #allStopped = Promise.withResolvers<undefined>();
  #isStopping = false;
  /** Why the cluster isn't ready yet. */
  #waitingFor = "the broker does not listen yet";
  #hasStopped = false;

  constructor(
    private readonly options: SupervisorOptions,
    private readonly dependencies: SupervisorDependencies,
  ) {
    this.#processes = options.plan().map((plan) => this.#manage(plan));
  }

  /**
   * Starts the cluster, and returns when it has been stopped.
   *
   * @throws {CommandError} The cluster did not become ready. No process is left running.
   */
  async run(): Promise<void> {
    await using _control = await serveControl(controlPath(this.options.dataDir), (request) =>
      this.#handle(request),
    );
    try {
      await withProgress(
        (seconds) => this.dependencies.report(`still starting after ${seconds} s: ${this.#waitingFor}.`),
        this.#start(),
      );
      markInitialized(this.options.dataDir);
      this.#replan(); // the members are no longer started as new ones
      this.dependencies.ready(this.#describe());
      await this.#stopRequested.promise;
    } catch (error) {
      // A stop during the start is not a failure.
      if (!this.#isStopping) throw error;
    } finally {
      await this.#stopAll();
    }
  }

  async #start(): Promise<void> {
    await this.#startAll();
    await waitUntilReady(this.options, (lastFailure) => {
      if (lastFailure !== undefined) this.#waitingFor = lastFailure;
      return this.#startFailure();
    });
  }

  requestStop(): void {
    this.#isStopping = true;
    this.#stopRequested.resolve(undefined);
  }

  /** Kills all processes at once. It is synchronous, because this process may be exiting. */
  killAll(): void {
    for (const managed of this.#processes) void managed.process.kill();
  }

  async #startAll(): Promise<void> {
    for (const managed of this.#processes) {
      if (this.#isStopping) return;
      managed.start();
      if (managed.plan.service === "nats-server") await this.#waitForBroker();
    }
  }

  async #waitForBroker(): Promise<void> {
    const { host, port } = parseHostAndPort(this.options.brokerUrl);
    const deadline = performance.now() + BROKER_TIMEOUT_MS;
    while (!(await acceptsConnections(host, port, 500))) {
      const reason = this.#startFailure();
      if (reason !== undefined) throw new CommandError(reason.split("\n"));
      if (performance.now() > deadline) {
        throw new CommandError(
          `The broker did not listen on ${this.options.brokerUrl} within ${BROKER_TIMEOUT_MS / 1000} s.`,
        );
      }
      await pause(BROKER_POLL_MS);
    }
  }

  #replan(): void {
    const plans = this.options.plan();
    for (const managed of this.#processes)
      managed.plan = plans.find(({ name }) => name === managed.plan.name) ?? managed.plan;
  }

  #manage(plan: ProcessPlan): ManagedProcess {
    const log = new ProcessLog(this.options.dataDir, plan.name, this.dependencies.showLine);
    const { report } = this.dependencies;
    const startHint = devClusterCommand(this.options.dataDir, `dev start ${plan.name}`);
    return new ManagedProcess(plan, {
      log,
      brokerUrl: this.options.brokerUrl,
      startHint,
      report,
      changed: () => this.#writeClusterFile(),
    });
  }

  #find(name: string): ManagedProcess | undefined {
    return this.#processes.find(({ plan }) => plan.name === name);
  }

  /**
   * Adds or removes a member, one at a time.
   *
   * @returns The text to print.
   * @throws {CommandError} The change failed.
   */
  async #changeMembers(request: ControlRequest): Promise<string> {
    if (this.#changingMembers) throw new CommandError("Another member is being added or removed.");
    this.#changingMembers = true;
    const options = { ...this.options, credentials: request.credentials };
    try {
      if (request.command === "add") {
        return await addMember(options, request.learner ?? false, () => this.#startPlanned());
      }
      const name = request.name ?? "";
      return await removeMember(options, name, () => this.#stopRemoved(name));
    } finally {
      this.#changingMembers = false;
    }
  }

  /** Starts the new processes of the plan. */
  #startPlanned(): void {
    const added = this.options.plan().filter(({ name }) => this.#find(name) === undefined);
    const started = added.map((plan) => this.#manage(plan));
    this.#processes = [...this.#processes, ...started];
    for (const managed of started) managed.start();
  }

  /** Stops a removed member, and restarts the gateways that showed its status. */
  async #stopRemoved(name: string): Promise<void> {
    const removed = this.#find(name);
    await removed?.process.stop({ graceMs: LEAVE_GRACE_MS });
    await removed?.log.close();
    this.#processes = this.#processes.filter((managed) => managed !== removed);
    const gateways = this.#processes.filter(({ plan }) => plan.service === "kv-gateway");
    const oldArgs = gateways.map(({ plan }) => plan.args.join());
    this.#replan();
    for (const [index, gateway] of gateways.entries()) {
      if (gateway.plan.args.join() === oldArgs[index] || gateway.process.status !== "running") continue;
      await gateway.process.kill();
      gateway.start();
    }
    this.#writeClusterFile();
  }

  /** Returns the reason if the cluster can't become ready any more. */
  #startFailure(): string | undefined {
    if (this.#isStopping) return "It was stopped before it was ready.";
    const failed = this.#processes.find((managed) => managed.process.status === "failed");
    if (failed === undefined) return undefined;
    const lines = failed.log.recent.map((line) => `  ${line}`).join("\n");
    return `${failed.plan.name} ends again and again. Its last output (the rest is in ${failed.log.path}):\n${lines}`;
  }

  async #stopAll(): Promise<void> {
    this.#isStopping = true;
    for (const service of STOP_ORDER) {
      const group = this.#processes.filter((managed) => managed.plan.service === service);
      await Promise.all(group.map((managed) => managed.stop()));
    }
    this.#hasStopped = true;
    this.#writeClusterFile();
    this.#allStopped.resolve(undefined);
  }

  /**
   * Handles a control request.
   *
   * @returns The text to print.
   * @throws {CommandError} The request failed.
   */
  async #handle(request: ControlRequest): Promise<string> {
    const { command, name = "" } = request;
    if (command === "stop") {
      this.requestStop();
      await this.#allStopped.promise;
      return `Stopped ${this.#processes.length} processes.`;
    }
    if (command === "status") return JSON.stringify(this.#describe());
    if (this.#isStopping) throw new CommandError("The cluster is being stopped.");
    if (command === "add" || command === "remove") return await this.#changeMembers(request);
    const managed = this.#find(name);
    if (managed !== undefined) return await perform(command, managed, this.options.dataDir);
    const names = this.#processes.map(({ plan }) => plan.name).join(", ");
    throw new CommandError(`There is no "${name}" here. Choose from ${names}.`);
  }

  #describe(): ClusterProcess[] {
    return this.#processes.map((managed) => managed.describe());
  }

  #writeClusterFile(): void {
    const { cluster, natsUrl, dataDir } = this.options;
    const supervisor = { pid: process.pid, control: controlPath(dataDir) };
    writeClusterFile(dataDir, {
      cluster,
      natsUrl,
      processes: this.#hasStopped ? [] : this.#describe(),
      ...(this.#hasStopped ? {} : { supervisor }),
    });
  }
}

async function perform(
  command: Exclude<ControlRequest["command"], "stop" | "status" | "add" | "remove">,
  managed: ManagedProcess,
  dataDir: string,
): Promise<string> {
  const { name } = managed.plan;
  const { process } = managed;
  const isRunning = process.pid !== undefined;
  switch (command) {
    case "kill":
      if (!isRunning && process.status !== "restarting") throw new CommandError(`${name} does not run.`);
      await process.kill();
      return `Killed ${name}; \`${devClusterCommand(dataDir, `dev start ${name}`)}\` brings it back.`;
    case "pause":
      if (!isRunning) throw new CommandError(`${name} does not run.`);
      process.pause();
      return `Paused ${name}; \`${devClusterCommand(dataDir, `dev resume ${name}`)}\` lets it go on.`;
    case "resume":
      if (process.status !== "paused") throw new CommandError(`${name} is not paused.`);
      process.resume();
      return `Resumed ${name}.`;
    case "start":
      if (isRunning) throw new CommandError(`${name} runs already.`);
      managed.start();
      return `Started ${name}.`;
    default:
      throw new CommandError(`The supervisor does not know the command ${JSON.stringify(command)}.`);
  }
}
