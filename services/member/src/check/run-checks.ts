import type { Finding } from "@quorate/options";
import { checkAddresses, checkOpenAddresses } from "./addresses";
import { checkBrokerLogin, checkBrokers } from "./brokers";
import { checkCertificate } from "./certificates";
import type { CheckPlan } from "./check-plan";
import { checkClocks } from "./clocks";
import { checkClusterShape } from "./cluster-shape";
import { checkDataDirectory } from "./data-directory";
import { checkOpenFiles, checkBrokerProgram, checkEngine, checkNode, checkProcessor } from "./programs";
import { checkPeers } from "./peers";
import { runningMembers } from "./running-cluster";
import { checkSyncLatency } from "./sync-latency";

/**
 * Runs all checks for a process. They leave nothing changed.
 *
 * @param syncMs Time for measuring the sync latency; 0: no measurement.
 */
export async function runChecks(plan: CheckPlan, syncMs: number): Promise<Finding[]> {
  const { data } = plan;
  const directoryFindings = data === undefined ? [] : checkDataDirectory(data);
  const isDirectoryUsable = directoryFindings.every(({ state }) => state !== "error");
  const members = await runningMembers(plan);
  const brokerFindings = await checkBrokers(plan.brokers, plan.brokerLogin);
  return withoutDuplicates([
    ...checkPrograms(plan),
    ...directoryFindings,
    ...(data === undefined || !isDirectoryUsable || syncMs === 0 ? [] : [checkSyncLatency(data.dir, syncMs)]),
    ...(await checkAddresses(plan.listenAddresses, data?.dir)),
    ...checkOpenAddresses(plan.openAddresses),
    ...(await checkCertificates(plan)),
    ...brokerFindings,
    ...(brokerFindings.every(({ state }) => state === "error") ? [] : [await checkBrokerLogin(plan)]),
    ...(plan.peers === undefined ? [] : await checkPeers(plan.peers)),
    ...(await checkClusterShape(plan)),
    ...(await checkClocks(members.flatMap(({ clientUrls }) => clientUrls))),
  ]);
}

export async function checkCertificates({ certificates }: CheckPlan): Promise<Finding[]> {
  return (
    await Promise.all(certificates.map((certificate) => checkCertificate(certificate, Date.now())))
  ).flat();
}

/** Removes duplicate findings. Several checks read the same files, and so report the same problems. */
export function withoutDuplicates(findings: readonly Finding[]): Finding[] {
  return [...new Map(findings.map((finding) => [JSON.stringify(finding), finding])).values()];
}

/** Checks that the programs of the process can run on this machine. */
export function checkPrograms({ data, startsBroker }: CheckPlan): Finding[] {
  return [
    checkNode(),
    ...(data === undefined ? [] : engineFindings()),
    ...(startsBroker ? [checkBrokerProgram()] : []),
    checkOpenFiles(),
  ];
}

/**
 * Checks the CPU and the storage engine. On an unsupported CPU the engine is not checked, because its failure
 * would only repeat that finding.
 */
function engineFindings(): Finding[] {
  const processor = checkProcessor();
  return processor.state === "ok" ? [processor, checkEngine()] : [processor];
}
