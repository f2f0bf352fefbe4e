import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { systemClock as clock } from "@quorate/base";
import { MetricRegistry } from "@quorate/process";
import type { Gateway } from "../gateway";
import { registerCertificateMetrics, registerNamedMetrics } from "../metrics/inspection-metrics";
import type { GatewayProcessOptions } from "../options";
import type { MemberId } from "../routing/leader-view";
import { Certificates, type CertificateFiles } from "./certificates";
import { GatewayReporter } from "./gateway-reporter";
import { UsageSampler } from "./usage-sampler";

export interface RunningInspection extends Disposable {
  /** The metrics whose labels name prefixes and users. */
  readonly namedMetrics: MetricRegistry;
}

export interface InspectionDependencies {
  readonly gateway: Gateway;
  readonly homeMember: MemberId | undefined;
  readonly registry: MetricRegistry;
  readonly otherCertificates?: CertificateFiles;
}

/** Starts what a gateway does by itself for the page and the metrics. */
export function startInspection(
  options: GatewayProcessOptions,
  { gateway, homeMember, registry, otherCertificates }: InspectionDependencies,
): RunningInspection {
  const certificates = new Certificates({ ...certificateFilesOf(options), ...otherCertificates }, clock);
  // A restarted gateway of a member replaces its own note.
  const id =
    homeMember === undefined
      ? randomBytes(8).toString("hex")
      : [homeMember, options.name, options.advertiseClientUrl].join();
  const reporter = new GatewayReporter(
    { name: options.name, id, homeMember },
    { gateway, certificates, clock },
  );
  const sampler = new UsageSampler(options, { api: gateway.inspection, clock });
  const namedMetrics = new MetricRegistry();
  registerNamedMetrics(namedMetrics, gateway.activity, sampler);
  registerCertificateMetrics(registry, certificates);
  return {
    namedMetrics,
    [Symbol.dispose]: () => {
      reporter.close();
      sampler.close();
    },
  };
}

function certificateFilesOf(options: GatewayProcessOptions): CertificateFiles {
  const { certFile, autoTls, autoTlsDirectory } = options;
  const isGenerated = autoTls && certFile === undefined && autoTlsDirectory !== undefined;
  return {
    "--cert-file": certFile,
    "--auto-tls": isGenerated ? join(autoTlsDirectory, "cert.pem") : undefined,
    "--trusted-ca-file": options.trustedCaFile,
    "--broker-cert-file": options.brokerCertFile,
    "--broker-trusted-ca-file": options.brokerTrustedCaFile,
  };
}
