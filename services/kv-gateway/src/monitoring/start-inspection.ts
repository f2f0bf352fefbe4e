import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { systemClock as clock } from "@quorate/base";
import type { GatewaySecurity, OpenAddressFacts } from "@quorate/inspection";
import { describeProcess } from "@quorate/service";
import { MetricRegistry } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { brokerWeaknesses, withoutCertificates } from "./open-addresses";
import type { Gateway } from "../gateway";
import {
  registerCertificateMetrics,
  registerNamedMetrics,
  registerQueueMetrics,
  registerQuotaMetrics,
} from "./inspection-metrics";
import type { GatewayProcessOptions } from "../options";
import { parseHomeMemberId } from "../routing/home-member-resolver";
import { Certificates, type CertificateFiles } from "./certificates";
import { GatewayReporter, type GatewayReporterOptions } from "./gateway-reporter";
import type { QueueGroupClients } from "./queue-group-clients";
import { QueueSampler } from "../api/inspection/queue-sampler";
import { UsageSampler } from "../api/inspection/usage-sampler";

/** The gateway's running background tasks for the web UI and the metrics. Disposing it stops them. */
export interface RunningInspection extends Disposable {
  /** The metrics whose labels name prefixes and users. */
  readonly namedMetrics: MetricRegistry;
}

export interface InspectionDependencies extends Pick<GatewayReporterOptions, "setStatusReportSource"> {
  readonly gateway: Gateway;
  readonly registry: MetricRegistry;
  readonly queueGroupClients: QueueGroupClients;
  readonly transport: Pick<Transport, "status" | "broker" | "brokerHasUsers">;
  /** Further certificate files of this process, whose expiry is reported. */
  readonly otherCertificates?: CertificateFiles;
  /** Further addresses on which this process lets clients reach the cluster. */
  readonly otherAddresses?: readonly string[];
  /** The addresses at which applications reach the broker that this process runs. */
  readonly ownBrokerUrls?: readonly string[] | undefined;
  /** Returns the peer addresses that currently accept other members without a certificate. */
  readonly openPeerAddresses?: () => readonly string[];
  /** The settings that make one listen address of this process less secure than the others. */
  readonly weaknesses?: GatewaySecurity["weaknesses"];
}

/** Starts the gateway's background work for the web UI and the metrics. */
export async function startInspection(
  options: GatewayProcessOptions,
  dependencies: InspectionDependencies,
): Promise<RunningInspection> {
  const { gateway, registry, transport, otherCertificates, ownBrokerUrls, queueGroupClients } = dependencies;
  const describeSecurity = (): GatewaySecurity => ({
    openAddresses: listOpenAddresses(options, dependencies),
    weaknesses: [...(dependencies.weaknesses ?? []), ...brokerWeaknesses(transport)],
    hasAuditLog: options.auditLog !== undefined,
    nodeVersion: process.versions.node,
    brokerVersion: transport.broker?.()?.version,
  });
  const certificates = new Certificates({ ...certificateFilesOf(options), ...otherCertificates }, clock);
  await certificates.read();
  // A gateway with a home member gets a stable id, so that after a restart its new status report replaces the
  // old report.
  const reporterId =
    options.homeMember === ""
      ? randomBytes(8).toString("hex")
      : [
          parseHomeMemberId(options.homeMember) ?? options.homeMember,
          options.name,
          options.advertiseClientUrls,
        ].join();
  const reporter = new GatewayReporter(
    { name: options.name, id: reporterId, setStatusReportSource: dependencies.setStatusReportSource },
    gateway,
    certificates,
    () => ({
      security: describeSecurity(),
      process: describeProcess(transport),
      clientUrls: options.listenClientUrls,
      ownBrokerUrls,
      queueGroupClients: queueGroupClients.names,
    }),
    clock,
  );
  const usageSampler = new UsageSampler(options.prefixDepth, gateway.inspection, clock);
  const namedMetrics = new MetricRegistry();
  registerNamedMetrics(namedMetrics, gateway.activity, usageSampler);
  gateway.quotaSampler.start();
  registerQuotaMetrics(registry, namedMetrics, gateway.quotaSampler);
  const queueSampler = new QueueSampler(gateway.inspection, clock);
  registerQueueMetrics(registry, namedMetrics, gateway.inspection);
  registerCertificateMetrics(registry, certificates);
  return {
    namedMetrics,
    [Symbol.dispose]: () => {
      reporter.close();
      usageSampler.close();
      queueSampler.close();
      gateway.quotaSampler.close();
    },
  };
}

function listOpenAddresses(
  options: GatewayProcessOptions,
  { otherAddresses = [], openPeerAddresses = () => [] }: InspectionDependencies,
): OpenAddressFacts[] {
  const {
    listenClientUrls,
    listenClientHttpUrls = [],
    listenPageUrls = [],
    listenMetricsUrls = [],
  } = options;
  const clientUrls = [...listenClientUrls, ...listenClientHttpUrls, ...listenPageUrls, ...otherAddresses];
  return [
    ...withoutCertificates(clientUrls, options).map((url) => ({ url, isFor: "clients" as const })),
    ...openPeerAddresses().map((url) => ({ url, isFor: "members" as const })),
    ...withoutCertificates(listenMetricsUrls, options).map((url) => ({ url, isFor: "metrics" as const })),
  ];
}

function certificateFilesOf(options: GatewayProcessOptions): CertificateFiles {
  const { certFile, autoTls, autoTlsDirectory } = options;
  const isCertificateGenerated = autoTls && certFile === undefined && autoTlsDirectory !== undefined;
  return {
    "--cert-file": certFile,
    "--auto-tls": isCertificateGenerated ? join(autoTlsDirectory, "cert.pem") : undefined,
    "--trusted-ca-file": options.trustedCaFile,
    "--broker-cert-file": options.brokerCertFile,
    "--broker-trusted-ca-file": options.brokerTrustedCaFile,
  };
}
