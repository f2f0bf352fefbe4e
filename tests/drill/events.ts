import { setTimeout as pause } from "node:timers/promises";
import { randomChance, randomPick } from "@quorate/base";

import { eventually } from "../harness/eventually";
import { repositoryRoot } from "../harness/repository";
import { untilLeaderMissed } from "../harness/two-sites";
import { WORKS_WITHIN_MS } from "./application/application";
import { logToJournal } from "./application/progress";
import { newestBackup, untilBackedUp } from "./backups";
import { parseKeptRevision, namesOf } from "./installation/installation";
import { ROUTE_PORT } from "./installation/services";
import { busiestLink } from "./installation/traffic";
import type { Machine, Unit } from "./installation/unit";
import { rotateCertificates, rotateNatsSecrets, rotatePasswords } from "./rotations";
import { check, type Scenario } from "./scenario";
import { injectFault, FAULT_MIN_MS } from "./single-failure";
import type { EventName } from "./table";

/**
 * The number of puts that a disaster waits for, and that the survivors don't get. Without them it might lose
 * nothing, and prove nothing.
 */
const PUTS_TO_LOSE = 5;

/**
 * The script of each event. It begins with a healthy cluster, and ends when the operator has done what the
 * product advises.
 */
export const EVENT_SCRIPTS: Readonly<Record<EventName, (scenario: Scenario) => Promise<void>>> = {
  crash: (scenario) => loseOneMachine(scenario, "crash"),

  "wiped-disk": (scenario) => loseOneMachine(scenario, "destroy"),

  async pause(scenario) {
    const victim = await chooseVictim(scenario);
    scenario.failure?.clients.ignoreClientOn(victim);
    await freeze(scenario, scenario.installation.unitsOn([victim]), () =>
      checkServesWithout(scenario, victim),
    );
  },

  async partition(scenario) {
    const victim = await chooseVictim(scenario);
    const { operator, voters } = scenario.installation;
    await injectFault(scenario, {
      cause: () => isolate(scenario, [victim]),
      async meanwhile() {
        // With a witness either side may win, and both are unready until one has.
        const loser = await operator.until("one side of the partition to be unready", async () => {
          const areReady = await Promise.all(voters.map(({ name }) => operator.isReady(name)));
          const unready = voters.filter((_, index) => !areReady[index]);
          return unready.length === 1 && (voters.length === 2 || unready[0] === victim) && unready[0];
        });
        scenario.failure?.clients.ignoreClientOn(loser);
        await checkServesWithout(scenario, loser);
      },
      repair: () => scenario.network.heal(),
    });
  },

  async "silent-member"(scenario) {
    const victim = await chooseVictim(scenario);
    await freezeInMember(scenario, victim, "member", () => checkServesWithout(scenario, victim));
  },

  async "silent-broker"(scenario) {
    const { installation } = scenario;
    if (installation.topology === "services")
      return freeze(scenario, [(await busiestLink(installation, "raft-node")).broker]);
    // A member restarts a broker that hangs, so `doctor` need not report the member as missing.
    await freezeInMember(scenario, await chooseVictim(scenario), "broker", () =>
      checkApplicationWorks(scenario),
    );
  },

  async "silent-gateway"(scenario) {
    const { unit } = await busiestLink(scenario.installation, "kv-gateway");
    scenario.failure?.clients.ignoreClientOn(unit.machine);
    await freeze(scenario, [unit]);
  },

  async "silent-fanout"(scenario) {
    await freeze(scenario, [(await busiestLink(scenario.installation, "watch-fanout")).unit]);
  },

  "silent-leader": async (scenario) => freezeRaftNode(scenario, await scenario.installation.leader()),

  // A follower freezes, so there is no election from which its gateway could learn of the failure.
  async "silent-home-member"(scenario) {
    const leader = await scenario.installation.leader();
    await freezeRaftNode(
      scenario,
      scenario.installation.voters.find((machine) => machine !== leader)!,
    );
  },

  async "silent-agent"(scenario) {
    const { installation, application } = scenario;
    const active = await installation.operator.until("an active backup agent", async () => {
      for (const agent of installation.unitsOn(installation.machines, "backup-agent"))
        if (/^quorate_backup_active 1$/m.test(await agent.fetchMonitoring("metrics"))) return agent;
      return undefined;
    });
    await freeze(scenario, [active], async () => {
      await checkApplicationWorks(scenario);
      const { revision } = application.etcd.puts.acknowledged.at(-1)!;
      await check(scenario, "backup", () => untilBackedUp(installation, revision));
    });
  },

  // Unlike in a partition, every process still reaches every broker, and its own broker answers its pings.
  async "cut-routes"(scenario) {
    const { unit, broker } = await busiestLink(scenario.installation, "kv-gateway");
    logToJournal(`The fault hits the routes of ${broker.name}, which ${unit.name} uses.`);
    const drops = ["sport", "dport"].map((port) => `tcp ${port} ${ROUTE_PORT} drop;`).join(" ");
    const chains = ["input", "output"].map(
      (hook) => `add chain ip routes ${hook} { type filter hook ${hook} priority 0; ${drops} }`,
    );
    await injectFault(scenario, {
      cause: () => broker.machine.host.shell(`nft 'add table ip routes; ${chains.join("; ")}'`),
      // The services' direct connections hide the cut for some seconds.
      meanwhile: () => pause(FAULT_MIN_MS).then(() => checkApplicationWorks(scenario)),
      repair: () => broker.machine.host.shell("nft delete table ip routes"),
    });
  },

  "rolling-restart": ({ installation }) => installation.rollingRestart(),

  async upgrade({ installation }) {
    installation.build = repositoryRoot;
    await installation.rollingRestart(installation.units.filter(({ service }) => service !== "nats-server"));
  },

  async "stop-all"({ installation }) {
    await installation.shutDown(installation.machines);
    installation.boot(installation.machines);
  },

  "rotate-certificates": rotateCertificates,
  "rotate-passwords": rotatePasswords,
  "rotate-nats-secrets": rotateNatsSecrets,

  async "quorum-loss"(scenario) {
    const { installation } = scenario;
    const survivor = await chooseVictim(scenario);
    await killAgents(scenario);
    await installation.crash([survivor]);
    await waitForPutsToLose(scenario);
    await installation.destroy(installation.voters.filter((machine) => machine !== survivor));
    if (installation.standbys.length === 0) {
      await recoverAt(scenario, survivor);
      return installation.boot(installation.machines);
    }
    installation.boot([survivor]);
    await checkOutageIsReported(scenario, survivor);
    // With a standby site, the manual advises to stop the rest of the main site, and to fail over.
    await installation.shutDown([survivor]);
    await failOver(scenario);
    installation.boot(installation.machines);
  },

  async "stale-survivor"(scenario) {
    const { installation, application } = scenario;
    const survivor = await chooseVictim(scenario);
    await installation.crash([survivor]);
    await waitForPutsToLose(scenario);
    const { revision } = application.etcd.puts.acknowledged.at(-1)!;
    await untilBackedUp(installation, revision);
    await installation.destroy(installation.machines.filter((machine) => machine !== survivor));
    const keptRevision = await recoverAt(scenario, survivor);
    if (keptRevision < revision)
      scenario.findings.push(
        `loss: revision ${revision} was backed up, but the recovery keeps only ${keptRevision}`,
      );
    await bootEmptyMachines(scenario, survivor);
    if (survivor.site === "west") return;
    // The members' flags have made the first site the voting site again. For this case, `quorate recover`
    // advises a site switch.
    const { operator, names } = installation;
    for (const name of names) await operator.until(`${name} to be ready`, () => operator.isReady(name));
    await operator.until(
      "the switch",
      () => installation.command(survivor, "site", "switch", survivor.site),
      1000,
    );
  },

  // The second survivor knows nothing of the first recovery, and neither do the backups.
  async "second-recovery"(scenario) {
    const { installation } = scenario;
    const first = await chooseVictim(scenario);
    const second = installation.voters.find((machine) => machine !== first)!;
    await killAgents(scenario);
    // With a witness, a voter that lacks no write would serve alone.
    await installation.crash([first]);
    await waitForPutsToLose(scenario);
    await installation.destroy(installation.machines.filter((machine) => ![first, second].includes(machine)));
    await installation.crash([second]);
    await recoverAt(scenario, first);
    await waitForPutsToLose(scenario);
    await installation.destroy([first]);
    await recoverAt(scenario, second);
    await bootEmptyMachines(scenario, second);
  },

  async restore({ installation, application }) {
    await installation.destroy(installation.machines);
    const downAt = performance.now();
    const { id, revision } = await newestBackup(installation);
    await installation.restore(id);
    application.ledger.announce({ downAt, keptRevision: revision });
  },

  async switch(scenario) {
    await switchSite(scenario);
    await checkApplicationWorks(scenario);
    await switchSite(scenario);
  },

  failover: loseMainSite,

  async failback(scenario) {
    const { installation } = scenario;
    if (installation.votingSite === "west") {
      await installation.shutDown(installation.voters);
      await failOver(scenario);
    }
    await switchSite(scenario);
  },
};

async function chooseVictim({ installation, prng }: Scenario): Promise<Machine> {
  const isLeader = prng === undefined || randomChance(prng, 0.5);
  const victim = isLeader ? await installation.leader() : randomPick(prng, installation.voters);
  logToJournal(`The fault hits ${victim.name}.`);
  return victim;
}

async function loseOneMachine(scenario: Scenario, how: "crash" | "destroy"): Promise<void> {
  const victim = await chooseVictim(scenario);
  scenario.failure?.clients.ignoreClientOn(victim);
  await injectFault(scenario, {
    cause: () => scenario.installation[how]([victim]),
    meanwhile: () => checkServesWithout(scenario, victim),
    repair: () => scenario.installation.boot([victim]),
  });
}

function freeze(
  scenario: Scenario,
  units: readonly Unit[],
  meanwhile = () => checkApplicationWorks(scenario),
): Promise<void> {
  logToJournal(`The fault hits ${units.map(({ name }) => name).join(", ")}.`);
  return injectFault(scenario, {
    cause: () => units.forEach((unit) => unit.pause()),
    meanwhile,
    repair: () => units.forEach((unit) => unit.signal("SIGCONT")),
  });
}

function freezeRaftNode(scenario: Scenario, victim: Machine): Promise<void> {
  return freeze(scenario, scenario.installation.unitsOn([victim], "raft-node"), () =>
    checkServesWithout(scenario, victim),
  );
}

/**
 * Freezes a member's own process or its broker. Either takes the member's gateway down too, because that
 * gateway has no other broker.
 */
function freezeInMember(
  scenario: Scenario,
  victim: Machine,
  which: "member" | "broker",
  meanwhile: () => Promise<void>,
): Promise<void> {
  const member = scenario.installation.unitsOn([victim], "member")[0]!;
  scenario.failure?.clients.ignoreClientOn(victim);
  return injectFault(scenario, {
    cause: () => member.pauseOnly(which),
    meanwhile,
    repair: () => member.signal("SIGCONT"),
  });
}

/**
 * Separates machines from the others. The application, the backups and the witness stay within reach of both
 * sides.
 */
function isolate({ network, installation }: Scenario, machines: readonly Machine[]): Promise<void> {
  const others = installation.machines.filter((machine) => !machines.includes(machine));
  return network.separate(namesOf(machines), namesOf(others));
}

async function checkApplicationWorks({ application, findings }: Scenario): Promise<void> {
  findings.push(...(await application.stalledParts()).map((finding) => `${finding} during the event`));
}

/**
 * Checks that the application works while a voter is missing, and that the other voters are ready, but report
 * that they are degraded.
 */
async function checkServesWithout(scenario: Scenario, missing: Machine): Promise<void> {
  const { operator, voters } = scenario.installation;
  const others = namesOf(voters.filter((machine) => machine !== missing));
  await checkApplicationWorks(scenario);
  await check(scenario, "health", async () => {
    for (const name of others) await operator.until(`${name} to be ready`, () => operator.isReady(name));
    await operator.untilDoctor(
      others[0]!,
      `miss ${missing.name}`,
      ({ faultTolerance: reserve, problems }) => reserve === 0 && problems.includes(missing.name),
    );
  });
}

/**
 * Checks that `doctor` reports the quorum loss, and that the member is not ready.
 *
 * @returns The problems that `doctor` has found, with its advice.
 */
async function checkOutageIsReported(scenario: Scenario, { name }: Machine): Promise<string> {
  const { operator } = scenario.installation;
  let advice = "";
  await check(scenario, "health", async () => {
    ({ problems: advice } = await operator.untilDoctor(
      name,
      "fail, and advise a recovery",
      ({ exitCode, problems }) => exitCode === 1 && /`quorate (?:recover|site failover)/.test(problems),
    ));
    if (await operator.isReady(name)) throw new Error(`${name} is ready without a quorum`);
  });
  return advice;
}

/**
 * Kills all backup agents, so that no backup is newer than the data of a survivor that crashes afterwards.
 */
async function killAgents({ installation }: Scenario): Promise<void> {
  await Promise.all(installation.unitsOn(installation.machines, "backup-agent").map((agent) => agent.kill()));
}

/**
 * Starts the only machine that has data, without its agent, and recovers the cluster from it.
 *
 * @returns The last revision that the recovery says it has kept.
 */
async function recoverAt(scenario: Scenario, survivor: Machine): Promise<number> {
  const { installation, application } = scenario;
  const downAt = performance.now();
  for (const unit of installation.unitsOn([survivor])) if (unit.service !== "backup-agent") unit.start();
  const keptRevision = parseKeptRevision(
    await installation.recover(survivor, await checkOutageIsReported(scenario, survivor)),
  );
  application.ledger.announce({ downAt, keptRevision });
  await check(scenario, "health", () =>
    installation.operator.untilDoctor(
      survivor.name,
      "miss the former voters",
      ({ exitCode, problems }) => exitCode === 1 && problems.includes("voters before its recovery"),
    ),
  );
  return keptRevision;
}

/** Starts the wiped machines. If no initial member has data, the runbook lets one of them rejoin first. */
async function bootEmptyMachines({ installation }: Scenario, survivor: Machine): Promise<void> {
  const { operator, machines } = installation;
  if (survivor.site === "east") {
    installation.boot([machines[0]!]);
    await operator.untilListed(machines[0]!.name);
  }
  installation.boot(machines);
}

function waitForPutsToLose({ application }: Scenario): Promise<unknown> {
  const { acknowledged } = application.etcd.puts;
  const target = acknowledged.length + PUTS_TO_LOSE;
  return eventually("more puts", { withinMs: WORKS_WITHIN_MS }, () => acknowledged.length >= target);
}

async function loseMainSite(scenario: Scenario): Promise<void> {
  const { installation, network } = scenario;
  await isolate(scenario, installation.voters);
  await waitForPutsToLose(scenario);
  await installation.crash(installation.voters);
  await network.heal();
  await checkOutageIsReported(scenario, installation.standbys[0]!);
  await failOver(scenario);
}

/** Makes the standbys the cluster while the main site is down, and then starts that site again. */
async function failOver(scenario: Scenario): Promise<void> {
  const { installation, application } = scenario;
  const standby = installation.standbys[0]!;
  const downAt = performance.now();
  await untilLeaderMissed(installation.operator, standby.name);
  const output = await installation.command(standby, "site", "failover", "--yes");
  application.ledger.announce({ downAt, keptRevision: parseKeptRevision(output) });
  installation.votingSite = standby.site;
  await checkApplicationWorks(scenario);
  installation.boot(installation.standbys);
}

async function switchSite({ installation }: Scenario): Promise<void> {
  const standby = installation.standbys[0]!;
  await installation.untilHealthy();
  // The manual advises this rehearsal.
  await installation.command(standby, "site", "failover", "--dry-run");
  await installation.operator.until(
    `site ${standby.site} to keep up`,
    () => installation.command(standby, "site", "switch", standby.site, "--dry-run"),
    1000,
  );
  await installation.command(standby, "site", "switch", standby.site);
  installation.votingSite = standby.site;
}
