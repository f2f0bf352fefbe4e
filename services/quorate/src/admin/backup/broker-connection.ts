import { randomBytes } from "node:crypto";
import { EMPTY_BYTES, systemClock, decodeUtf8, utf8 } from "@quorate/base";
import type { AgentStatus, BackupNotice } from "@quorate/backup-agent";
import { sizeText } from "@quorate/inspection";
import { parseClusterName } from "@quorate/protocol";
import type { InboundMessage, Transport } from "@quorate/transport";
import { brokerAccess, connectWithRetry, type TransportNotice } from "@quorate/transport-nats";
import { brokerUserOptions, Subjects, type BrokerRole } from "@quorate/wire";
import { printWarning } from "../../output/print-warning";
import { CommandError } from "../../terminal/command-error";
import { commandName } from "../../terminal/command-name";
import type { ConnectionFlags } from "../../connection/cluster-address";
import { resolveClusterAddress } from "../../connection/cluster-resolver";
import { withDiscoveredLogin } from "../../connection/connection";
import { BrokerDenialGuard } from "../../connection/broker-denial-guard";
import { brokerError } from "../../connection/unreachable-broker";

/**
 * The longest wait for the next progress message of a running backup. The wait is long because hashing a
 * large store takes minutes.
 */
const PROGRESS_TIMEOUT_MS = 330_000;

/** The backup that `quorate backup now` requests. */
export interface BackupNowRequest {
  /** True for a full backup, and false for an incremental backup. */
  readonly full: boolean;
  /** If true, the backup is made even if earlier backups have disappeared from the backup target. */
  readonly beginAnew?: true | undefined;
  /**
   * The rate limit for reading from the member. May be `Infinity`. Default: the rate of scheduled backups.
   */
  readonly bytesPerSecond: number | undefined;
}

/** The brokers are reachable, but no backup agent responds. */
export class NoAgentError extends CommandError {}

/**
 * A command's connection to a cluster's NATS broker, logged in with either the backup role or the admin role.
 */
export class BrokerConnection implements AsyncDisposable {
  #inboxCount = 0;

  private constructor(
    readonly transport: Transport,
    readonly cluster: string,
    /** Fails a pending request as soon as the broker reports that this user lacks the permission for it. */
    readonly denied: BrokerDenialGuard,
    readonly subjects: Subjects,
    /** The NATS subject on which this connection receives the progress of a requested backup. */
    private readonly inbox: string,
    private readonly timeoutMs: number,
  ) {}

  /**
   * Connects to a broker of the cluster that the flags select.
   *
   * @param role "admin" to send requests to the agent; "backup" to read the state of members.
   * @throws {CommandError} The broker can't be reached.
   */
  static async open(connectionFlags: ConnectionFlags, role: BrokerRole = "admin"): Promise<BrokerConnection> {
    const address = await resolveClusterAddress(connectionFlags, role === "backup" ? "backup" : "admin");
    const denialGuard = new BrokerDenialGuard();
    try {
      return await withDiscoveredLogin(address, async ({ servers, cluster, timeoutMs, flags }) => {
        const clusterName = parseClusterName(cluster);
        const { login, ...access } = brokerAccess({ ...flags, natsUrl: servers.split(",") });
        const { inboxPrefix, acceptsReply } = brokerUserOptions(clusterName, { roles: [role], user: login });
        const transport = await connectWithRetry(
          { ...access, inboxPrefix, acceptsReply, name: "quorate-cli" },
          { waitMs: 0, logger: { warn: (_message, fields) => reportIfDenied(denialGuard, fields) } },
          { clock: systemClock },
        );
        const inbox = `${inboxPrefix}.${randomBytes(8).toString("hex")}.r.0`;
        return new BrokerConnection(
          transport,
          cluster,
          denialGuard,
          new Subjects(clusterName),
          inbox,
          timeoutMs,
        );
      });
    } catch (cause) {
      throw brokerError(address, cause);
    }
  }

  /**
   * Asks the active backup agent for its status.
   *
   * @param storeFlag The flag that the error message suggests for naming the backup store directly, without
   *   an agent.
   * @throws {CommandError} No agent is active.
   */
  async status(storeFlag?: "--from" | "--target"): Promise<AgentStatus> {
    const { timeoutMs } = this;
    const response = new Promise<AgentStatus>((resolve, reject) => {
      this.transport.request(this.subjects.api("backup", "status"), EMPTY_BYTES, { timeoutMs }, (result) => {
        if (result.kind === "answer") return resolve(JSON.parse(decodeUtf8(result.payload)) as AgentStatus);
        const reason =
          result.kind === "no-responders" ? "no backup agent is active" : "the agent does not answer";
        const alternative = storeFlag === undefined ? "" : `, or name the store with ${storeFlag}`;
        reject(
          new NoAgentError(
            `Cannot ask about the backups of "${this.cluster}": ${reason}. Start one with \`${commandName()} backup agent --target DIRECTORY\`${alternative}.`,
          ),
        );
      });
    });
    return await this.denied.guard(response);
  }

  /**
   * Asks the active agent to make a backup, and returns the result.
   *
   * @throws {CommandError} The agent refuses or stops responding.
   */
  async backUp(
    { full, beginAnew, bytesPerSecond }: BackupNowRequest,
    onProgress: (notice: BackupNotice) => void,
  ): Promise<BackupNotice> {
    // Ask for the agent's status first. That request fails at once if no agent is active.
    const { bytesPerSecondMax = Infinity } = await this.status("--target");
    if ((bytesPerSecond ?? 0) > bytesPerSecondMax)
      printWarning(
        `The agent's --bytes-per-second limits the backup to ${sizeText(bytesPerSecondMax)} a second`,
      );
    return await new Promise((resolve, reject) => {
      const rejectOnTimeout = (): void =>
        reject(
          new CommandError(
            `The agent sent no further notice about the backup. \`${commandName()} backup status\` shows its result.`,
          ),
        );
      let progressTimer = systemClock.setTimer(PROGRESS_TIMEOUT_MS, rejectOnTimeout);
      const handleAgentMessage = ({ payload, headers }: InboundMessage): void => {
        progressTimer.cancel();
        const serviceError = headers?.["Nats-Service-Error"];
        if (serviceError !== undefined)
          return reject(new CommandError(`The agent refuses: ${serviceError}.`));
        const notice = JSON.parse(decodeUtf8(payload)) as BackupNotice;
        if (notice.kind !== "progress") return resolve(notice);
        progressTimer = systemClock.setTimer(PROGRESS_TIMEOUT_MS, rejectOnTimeout);
        onProgress(notice);
      };
      this.transport.subscribe(this.inbox, handleAgentMessage);
      const request = utf8(
        JSON.stringify({ full, beginAnew, bytesPerSecond: bytesPerSecond === Infinity ? 0 : bytesPerSecond }),
      );
      this.transport.publish(this.subjects.api("backup", "now"), request, { reply: this.inbox });
    });
  }

  /** Returns a new NATS inbox subject for the responses to one request. */
  newInbox(): string {
    this.#inboxCount += 1;
    return `${this.inbox.slice(0, -1)}${this.#inboxCount}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.transport[Symbol.asyncDispose]();
  }
}

/**
 * Fails the pending request if the transport has logged a permission error from the broker. Other transport
 * notices, such as a reconnect, are ignored.
 */
function reportIfDenied(
  denialGuard: BrokerDenialGuard,
  logFields: Readonly<Record<string, unknown>> | undefined,
): void {
  const notice = logFields?.["notice"] as TransportNotice | undefined;
  if (notice?.kind === "permission-denied") denialGuard.reportDenied(notice.subject);
}
