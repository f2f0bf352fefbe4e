// The program that `runPlan` starts in namespaces of its own. It cleans up nothing, because its processes and
// its network end with it.
import { writeSync } from "node:fs";
import { seededPrng } from "@quorate/base";

import { buildEarlier, lastCommit } from "../harness/earlier-build";
import { repositoryRoot } from "../harness/repository";
import { TestNetwork } from "../faults/networks/test-network";
import { Application } from "./application/application";
import { paceForMembers } from "./application/pace";
import { logToJournal } from "./application/progress";
import { untilBackedUp } from "./backups";
import { checkNone } from "./contents";
import { EVENT_SCRIPTS } from "./events";
import { Members } from "./installation/members";
import { OWN_IP, Profile } from "./installation/profile";
import { Services } from "./installation/services";
import type { Machine } from "./installation/unit";
import type { Scenario } from "./scenario";
import { SINGLE_FAILURES, type EventName, type Plan, type Topology } from "./table";
import { runAndJudgeEvent } from "./verdict";

/** The pipe on which `runPlan` reads the cells. */
const CELLS_FD = 3;
const MACHINES: Readonly<Record<Topology, number>> = { members: 3, services: 3, witness: 2, standby: 6 };
const MACHINES_AT_SITE = 3;

void main(process.argv[2]!, JSON.parse(process.argv[3]!) as Plan);

async function main(directory: string, plan: Plan): Promise<void> {
  const scenario = await setUp(directory, plan);
  for (const [index, event] of plan.events.entries()) {
    const fitsCluster = machineCount(plan.topology, event) === scenario.installation.machines.length;
    if (!fitsCluster || (event === "upgrade" && index > 0)) break;
    logToJournal(`== ${event}`);
    const { cell, canContinue } = await runAndJudgeEvent(scenario, event, EVENT_SCRIPTS[event]);
    writeSync(CELLS_FD, `${JSON.stringify(cell)}\n`);
    if (!canContinue) break;
  }
  process.exit(0);
}

/**
 * A single failure is timed, and six members would saturate two cores during its election. No such failure
 * hits a standby, so one standby stands for the site.
 */
function machineCount(topology: Topology, event: EventName): number {
  const isSingleFailure = (SINGLE_FAILURES as readonly EventName[]).includes(event);
  return topology === "standby" && isSingleFailure ? MACHINES_AT_SITE + 1 : MACHINES[topology];
}

async function setUp(
  directory: string,
  { topology, events, seed, isMachineBusy = false }: Plan,
): Promise<Scenario> {
  const profile = new Profile(directory);
  const network = await TestNetwork.create();
  await network.addThisProcess(`${OWN_IP}/24`);
  const machines: Machine[] = [];
  for (let number = 1; number <= machineCount(topology, events[0]!); number += 1) {
    const name = `m${number}`;
    const ip = `10.9.0.${number}`;
    const host = await network.addHost(name, `${ip}/24`);
    machines.push({
      name,
      ip,
      host,
      disk: profile.path(name),
      site: number <= MACHINES_AT_SITE ? "west" : "east",
    });
  }
  paceForMembers(machines.length);
  await profile.setUp(machines);
  const build =
    events[0] === "upgrade" ? await buildEarlier(lastCommit, profile.path("release")) : repositoryRoot;
  const installation = new (topology === "services" ? Services : Members)(topology, machines, profile, build);
  await installation.bootstrap();
  const application = await Application.start(installation);
  checkNone("parts of the application have never worked", await application.stalledParts());
  await untilBackedUp(installation, application.etcd.puts.acknowledged.at(-1)!.revision);
  return {
    network,
    installation,
    application,
    prng: seed === undefined ? undefined : seededPrng(seed),
    isMachineBusy,
    findings: [],
  };
}
