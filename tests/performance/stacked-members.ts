import { join } from "node:path";
import { writeSecretList, writeNewCredentials } from "@quorate/broker";

import { MemberCluster, type MemberClusterOptions } from "../harness/member-cluster";
import { certificatesDirectory } from "../harness/operator";
import { processTree } from "../harness/process-tree";
import { serviceMain } from "../harness/repository";

/** A running cluster of `quorate member` processes, each with its own broker. */
export interface StackedMembers {
  readonly cluster: MemberCluster;
  /** Returns the processes of all members with their brokers. */
  readonly pids: () => readonly number[];
}

/** @param options `build`: the directory of another checkout, which is built. Default: this one. */
export async function startStackedMembers(
  cleanUp: AsyncDisposableStack,
  { build, ...options }: Omit<MemberClusterOptions, "program"> & { readonly build?: string | undefined },
): Promise<StackedMembers> {
  const cluster = cleanUp.use(
    await MemberCluster.plan({ ...options, program: serviceMain("quorate", build) }),
  );
  cluster.startInitialMembers();
  await cluster.leader();
  return { cluster, pids: () => cluster.initialMembers.flatMap((name) => processTree(cluster.pidOf(name)!)) };
}

/** What clients need at members that are set up as in production. */
export interface Secrets {
  /** The directory with the certificates. */
  readonly certificates: string;
  /** The secret of a NATS client. */
  readonly credentialsFile: string;
}

/**
 * Starts members whose clients and peers use TLS and need certificates, and whose NATS clients also need a
 * secret.
 */
export async function startSecuredMembers(
  cleanUp: AsyncDisposableStack,
  options: Parameters<typeof startStackedMembers>[1],
): Promise<StackedMembers & { readonly secrets: Secrets }> {
  const certificates = cleanUp.use(await certificatesDirectory()).path;
  const credentialsFile = join(certificates, "client-bench.nkey");
  writeNewCredentials(credentialsFile);
  writeSecretList(certificates, ["client-bench"], []);
  const flags = [...(options.flags ?? []), "--nats-clients", certificates];
  const members = await startStackedMembers(cleanUp, { ...options, certificates, flags, natsScheme: "tls" });
  return { ...members, secrets: { certificates, credentialsFile } };
}
