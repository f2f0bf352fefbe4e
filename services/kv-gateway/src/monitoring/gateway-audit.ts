import { randomBytes } from "node:crypto";
import type { Worker } from "node:worker_threads";
import type { Server } from "node:net";
import { resolve } from "node:path";
import { hexId, utf8, type Clock, messageOf } from "@quorate/base";
import { telemetryFailed, type Logger, type MetricRegistry } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import type { Gateway } from "../gateway";
import { AuditFilter } from "../middleware/audit/audit-filter";
import { lockAuditLog, AuditLogError } from "../middleware/audit/audit-lock";
import { AuditLog } from "../middleware/audit/audit-log";
import { AuditSearches } from "../middleware/audit/audit-searches";
import { AuditServer } from "../middleware/audit/audit-server";
import { LeaseExpiries } from "../middleware/audit/lease-expiries";
import { RequestAudit } from "../middleware/audit/request-audit";
import { registerAuditMetrics } from "./audit-metrics";

export interface GatewayAuditOptions {
  /** The name of the gateway. */
  readonly name: string;
  /** The path of the audit log file. */
  readonly auditLog: string;
  /** The size at which the audit log file is rotated. */
  readonly auditLogFileBytes: number;
  /** The maximum number of audit log files to keep. */
  readonly auditLogFiles: number;
  /** The kinds of requests to record. */
  readonly auditLogRequests: readonly string[];
  readonly auditLogExceptUsers?: readonly string[] | undefined;
  /**
   * Key prefixes, percent-encoded. If any are given, a request with keys is recorded only if it touches one
   * of them.
   */
  readonly auditLogPrefixes?: readonly string[] | undefined;
  /**
   * What happens while the disk can't keep up with the audit log: entries are lost, or requests are refused.
   */
  readonly auditLogWhenBehind: "lose" | "refuse";
  /** Whether each audit entry is also published on a NATS subject. */
  readonly auditLogSubject: "on" | "off";
}

export interface GatewayAuditDependencies {
  readonly clock: Clock;
  readonly wallClock: () => number;
  readonly logger: Pick<Logger, "info" | "warn" | "error">;
}

/** The parts of a running gateway that the audit log works with. */
export interface AuditedGateway {
  readonly gateway: Pick<Gateway, "tracker" | "directory" | "queries">;
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly registry: MetricRegistry;
  /** Starts the worker thread that searches the audit log. */
  readonly startThread: () => Worker;
  /** True if the gateway is a separate service, and not part of a member. */
  readonly isStandalone: boolean;
}

/**
 * The audit subsystem of a gateway. It owns the audit file, records requests and lease expiries, and serves
 * searches of the log.
 */
export class GatewayAudit {
  /** Records the clients' requests in the audit log. */
  readonly requests: RequestAudit;
  readonly #path: string;
  readonly #log: AuditLog;
  #publishEntry: ((line: string) => void) | undefined;
  #searchServer: AuditServer | undefined;
  #leaseExpiries: LeaseExpiries | undefined;

  private constructor(
    private readonly options: GatewayAuditOptions,
    private readonly dependencies: GatewayAuditDependencies,
    /** A listening socket that serves as a lock, so that no other process writes the same audit log. */
    private readonly lock: Server,
  ) {
    this.#path = resolve(options.auditLog);
    this.#log = new AuditLog(
      {
        path: this.#path,
        fileBytesMax: options.auditLogFileBytes,
        filesMax: options.auditLogFiles,
        gateway: options.name,
      },
      dependencies.clock,
      dependencies.wallClock,
      dependencies.logger,
      (line) => this.#publishEntry?.(line),
    );
    const filter = new AuditFilter({
      requests: options.auditLogRequests,
      exceptUsers: options.auditLogExceptUsers ?? [],
      prefixes: options.auditLogPrefixes ?? [],
    });
    this.requests = new RequestAudit(options.auditLogWhenBehind === "refuse", { log: this.#log, filter });
  }

  /** @throws {AuditLogError} The file can't be written, or another process writes it. */
  static async open(
    options: GatewayAuditOptions,
    dependencies: GatewayAuditDependencies,
  ): Promise<GatewayAudit> {
    const path = resolve(options.auditLog);
    const lock = await lockAuditLog(path);
    try {
      return new GatewayAudit(options, dependencies, lock);
    } catch (cause) {
      lock.close();
      throw new AuditLogError(path, messageOf(cause), { cause });
    }
  }

  /** Starts to serve searches of the audit log, and to record lease expiries. */
  serve({ gateway, transport, subjects, registry, startThread, isStandalone }: AuditedGateway): void {
    const { directory } = gateway;
    const { name, auditLogSubject } = this.options;
    if (auditLogSubject === "on")
      this.#publishEntry = (line) => void transport.publish(subjects.auditEntry, utf8(line));
    this.#searchServer = new AuditServer(
      {
        id: randomBytes(8).toString("hex"),
        gateway: name,
        homeMember: () => (directory.homeMember === undefined ? undefined : hexId(directory.homeMember)),
        isStandalone,
      },
      transport,
      subjects,
      new AuditSearches(startThread, this.#path),
      () => directory.all.map(hexId),
    );
    this.#leaseExpiries = new LeaseExpiries(
      this.#log,
      gateway.queries,
      () => directory.homeMember ?? gateway.tracker.leader?.member,
      this.dependencies.clock,
    );
    registerAuditMetrics(registry, this.#log);
  }

  /** Writes the last entries and closes the audit log. Call it after all requests have ended. */
  async close(): Promise<void> {
    this.#leaseExpiries?.close();
    this.#searchServer?.close();
    await this.#log.close().catch((error: unknown) => telemetryFailed("auditing", error));
    this.lock.close();
  }
}
