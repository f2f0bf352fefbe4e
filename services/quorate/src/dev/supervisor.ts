import { pause } from "@quorate/base";
import { acceptsConnections, parseHostAndPort } from "@quorate/programs";
import { CommandError } from "../terminal/command-error";
import { withProgress } from "../terminal/progress-line";
import { writeClusterFile, type ClusterProcess } from "../connection/cluster-file";
import { serveControl, type ControlRequest, controlSocketPath } from "./control";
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
  /** The NATS URL to which applications connect. */
  readonly natsUrl: string;
  /** The URL on which the broker itself listens, behind the NATS proxy for applications. */
  readonly brokerUrl: string;
  readonly clientUrls: readonly string[];
  /**
   * Returns the plans of the processes for the current `topology.json`, in the order in which they are
   * started.
   */
  readonly plan: () => readonly ProcessPlan[];
}

export interface SupervisorDependencies {
  /** Prints a line of a process's output. */
  readonly showLine: (name: string, line: string) => void;
  /** Prints a message for the user. */
  readonly report: (message: string) => void;
  /** Called when the cluster has become ready, that is, after a test write has succeeded. */
  readonly onReady: (processes: readonly ClusterProcess[]) => void;
}

const BROKER_START_TIMEOUT_MS = 10_000;
/** How often the supervisor checks whether the starting broker listens. */
const BROKER_POLL_MS = 50;
/**
 * How long a removed member may take to exit by itself before it is killed. The other members may still need
 * its vote during that time.
 */
const REMOVED_MEMBER_GRACE_MS = 10_000;
/**
 * The order in which the services are stopped. Each service is stopped before the services that it depends
 * on.
 */
const STOP_ORDER = ["backup-agent", "kv-gateway", "watch-fanout", "raft-node", "nats-server"] as const;

/**
 * Runs the processes of a development cluster, and handles the requests of the other `quorate dev` commands.
 */
export class Supervisor {
  #processes: readonly ManagedProcess[];
  #isChangingMembers = false;
  readonly #stopRequested = Promise.withResolvers<undefined>();
  readonly #allStopped = Promise.withResolvers<undefined>();
  #isStopping = false;
  /** Why the cluster isn't ready yet. */
  #notReadyReason = "the broker does not listen yet";
  #hasStopped = false;

  constructor(
    private readonly options: SupervisorOptions,
    private readonly dependencies: SupervisorDependencies,
  ) {
    this.#processes = options.plan().map((plan) => this.#createManagedProcess(plan));
  }

  /**
   * Starts the cluster, and returns when it has been stopped.
   *
   * @throws {CommandError} The cluster did not become ready. No process is left running.
   */
  async run(): Promise<void> {
    await using _controlServer = await serveControl(controlSocketPath(this.options.dataDir), (request) =>
      this.#handleControlRequest(request),
    );
    try {
      await withProgress(
        (seconds) => this.dependencies.report(`still starting after ${seconds} s: ${this.#notReadyReason}.`),
        this.#start(),
      );
      markInitialized(this.options.dataDir);
      this.#refreshProcessPlans(); // from now on, members restart with `--initial-cluster-state existing`
      this.dependencies.onReady(this.#describeProcesses());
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
      if (lastFailure !== undefined) this.#notReadyReason = lastFailure;
      return this.#startFailureReason();
    });
  }

  requestStop(): void {
    this.#isStopping = true;
    this.#stopRequested.resolve(undefined);
  }

  /**
   * Kills all child processes immediately. The method is synchronous, so that it also works while this
   * process is exiting.
   */
  killAll(): void {
    for (const managedProcess of this.#processes) void managedProcess.process.kill();
  }

  async #startAll(): Promise<void> {
    for (const managedProcess of this.#processes) {
      if (this.#isStopping) return;
      managedProcess.start();
      if (managedProcess.plan.service === "nats-server") await this.#waitForBroker();
    }
  }

  async #waitForBroker(): Promise<void> {
    const { host, port } = parseHostAndPort(this.options.brokerUrl);
    const deadline = performance.now() + BROKER_START_TIMEOUT_MS;
    while (!(await acceptsConnections(host, port, 500))) {
      const reason = this.#startFailureReason();
      if (reason !== undefined) throw new CommandError(reason.split("\n"));
      if (performance.now() > deadline) {
        throw new CommandError(
          `The broker did not listen on ${this.options.brokerUrl} within ${BROKER_START_TIMEOUT_MS / 1000} s.`,
        );
      }
      await pause(BROKER_POLL_MS);
    }
  }

  #refreshProcessPlans(): void {
    const plans = this.options.plan();
    for (const managedProcess of this.#processes)
      managedProcess.plan =
        plans.find(({ name }) => name === managedProcess.plan.name) ?? managedProcess.plan;
  }

  #createManagedProcess(plan: ProcessPlan): ManagedProcess {
    const log = new ProcessLog(this.options.dataDir, plan.name, this.dependencies.showLine);
    const { report } = this.dependencies;
    const startHint = devClusterCommand(this.options.dataDir, `dev start ${plan.name}`);
    return new ManagedProcess(plan, {
      log,
      brokerUrl: this.options.brokerUrl,
      startHint,
      report,
      onChange: () => this.#writeClusterFile(),
    });
  }

  #findProcess(name: string): ManagedProcess | undefined {
    return this.#processes.find(({ plan }) => plan.name === name);
  }

  /**
   * Adds or removes a member, one at a time.
   *
   * @returns The text to print.
   * @throws {CommandError} The change failed.
   */
  async #changeMembers(request: ControlRequest): Promise<string> {
    if (this.#isChangingMembers) throw new CommandError("Another member is being added or removed.");
    this.#isChangingMembers = true;
    const options = { ...this.options, credentials: request.credentials };
    try {
      if (request.command === "add") {
        return await addMember(options, request.learner ?? false, () => this.#startNewProcesses());
      }
      const name = request.name ?? "";
      return await removeMember(options, name, () => this.#stopRemovedMember(name));
    } finally {
      this.#isChangingMembers = false;
    }
  }

  /**
   * Starts the planned processes that the supervisor doesn't manage yet, such as the raft-node of an added
   * member.
   */
  #startNewProcesses(): void {
    const newPlans = this.options.plan().filter(({ name }) => this.#findProcess(name) === undefined);
    const newProcesses = newPlans.map((plan) => this.#createManagedProcess(plan));
    this.#processes = [...this.#processes, ...newProcesses];
    for (const newProcess of newProcesses) newProcess.start();
  }

  /** Stops the process of a removed member, and restarts the gateways that reported that member's status. */
  async #stopRemovedMember(name: string): Promise<void> {
    const removedProcess = this.#findProcess(name);
    await removedProcess?.process.stop({ graceMs: REMOVED_MEMBER_GRACE_MS });
    await removedProcess?.log.close();
    this.#processes = this.#processes.filter((managed) => managed !== removedProcess);
    const gateways = this.#processes.filter(({ plan }) => plan.service === "kv-gateway");
    const oldGatewayArgs = gateways.map(({ plan }) => plan.args.join());
    this.#refreshProcessPlans();
    for (const [index, gateway] of gateways.entries()) {
      if (gateway.plan.args.join() === oldGatewayArgs[index] || gateway.process.status !== "running")
        continue;
      await gateway.process.kill();
      gateway.start();
    }
    this.#writeClusterFile();
  }

  /** Returns the reason why the cluster can no longer become ready, or `undefined` if it still can. */
  #startFailureReason(): string | undefined {
    if (this.#isStopping) return "It was stopped before it was ready.";
    const failedProcess = this.#processes.find((managed) => managed.process.status === "failed");
    if (failedProcess === undefined) return undefined;
    const lines = failedProcess.log.recentLines.map((line) => `  ${line}`).join("\n");
    return `${failedProcess.plan.name} ends again and again. Its last output (the rest is in ${failedProcess.log.path}):\n${lines}`;
  }

  async #stopAll(): Promise<void> {
    this.#isStopping = true;
    for (const service of STOP_ORDER) {
      const serviceProcesses = this.#processes.filter((managed) => managed.plan.service === service);
      await Promise.all(serviceProcesses.map((managed) => managed.stop()));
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
  async #handleControlRequest(request: ControlRequest): Promise<string> {
    const { command, name = "" } = request;
    if (command === "stop") {
      this.requestStop();
      await this.#allStopped.promise;
      return `Stopped ${this.#processes.length} processes.`;
    }
    if (command === "status") return JSON.stringify(this.#describeProcesses());
    if (this.#isStopping) throw new CommandError("The cluster is being stopped.");
    if (command === "add" || command === "remove") return await this.#changeMembers(request);
    const managedProcess = this.#findProcess(name);
    if (managedProcess !== undefined)
      return await controlProcess(command, managedProcess, this.options.dataDir);
    const names = this.#processes.map(({ plan }) => plan.name).join(", ");
    throw new CommandError(`There is no "${name}" here. Choose from ${names}.`);
  }

  #describeProcesses(): ClusterProcess[] {
    return this.#processes.map((managed) => managed.describe());
  }

  #writeClusterFile(): void {
    const { cluster, natsUrl, dataDir } = this.options;
    const supervisor = { pid: process.pid, control: controlSocketPath(dataDir) };
    writeClusterFile(dataDir, {
      cluster,
      natsUrl,
      processes: this.#hasStopped ? [] : this.#describeProcesses(),
      ...(this.#hasStopped ? {} : { supervisor }),
    });
  }
}

async function controlProcess(
  command: Exclude<ControlRequest["command"], "stop" | "status" | "add" | "remove">,
  managedProcess: ManagedProcess,
  dataDir: string,
): Promise<string> {
  const { name } = managedProcess.plan;
  const { process } = managedProcess;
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
      managedProcess.start();
      return `Started ${name}.`;
    default:
      throw new CommandError(`The supervisor does not know the command ${JSON.stringify(command)}.`);
  }
}
