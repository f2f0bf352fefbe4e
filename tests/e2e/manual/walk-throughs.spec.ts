import { existsSync, readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { messageOf } from "@quorate/base";

import { EtcdClient } from "../../harness/etcd-client";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { repositoryRoot } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { missingLines, sectionOf, stepsOf, WalkThroughShell, type Step } from "./walk-through";
import { WriteLoad } from "../support/write-load";

const manual = join(repositoryRoot, "docs");
/**
 * A step may wait for elections, snapshots and processes that start, on a machine that is busy with other
 * things.
 */
const STEP_MS = 120_000;
const WALK_MS = 300_000;
/** Acknowledged before a step, so that it is carried out among writes. */
const WRITES_PER_STEP = 10;

/** A section of the manual, by the path of its page in `docs` and its heading. */
interface Section {
  readonly page: string;
  readonly title: string;
}

const BY_HAND = "tasks/by-hand.md";
const MEMBERS = "tasks/members.md";
const VARIABLES: Section = { page: BY_HAND, title: "What the commands assume" };
const THREE_MEMBERS: Section = { page: BY_HAND, title: "Start three members" };
const ADD_MEMBER: Section = { page: MEMBERS, title: "Add a member" };

interface WalkThrough {
  /** In the order in which they are carried out. */
  readonly sections: readonly Section[];
  /** The section that starts the cluster. `null`: `given` does that. */
  readonly start?: Section | null;
  /** What has happened before: commands for the shell. */
  readonly given?: string;
  /** What happens before the last section. */
  readonly betweenSections?: string;
  /** Whether writes that were acknowledged before may be lost, as the sections say. */
  readonly losesWrites?: boolean;
  /** Programs that the sections need besides etcdctl. */
  readonly needs?: readonly string[];
}

const walkThroughs: readonly WalkThrough[] = [
  {
    sections: sectionsOf(MEMBERS, "Join", "Add a member", "Remove a member", "Move the leader"),
    given: `for machine in m1 m2 m3; do
      ssh "$machine" "echo ETCD_AUTO_HEAL=true >> $env_file && systemctl restart $unit"
    done`,
  },
  {
    start: { page: "tasks/services-apart.md", title: "Start separate services" },
    sections: sectionsOf("tasks/services-apart.md", "Replace or stop a broker"),
  },
  { sections: sectionsOf("tasks/upgrade.md", "Rolling upgrade", "Cluster version") },
  { sections: sectionsOf("tasks/monitoring.md", "Health checks", "Change the log level") },
  {
    sections: sectionsOf("troubleshooting/cluster.md", "Quorum loss: no member has a leader"),
    // The survivor has led to the end, so it has all that was acknowledged.
    given: 'etcdctl move-leader "$(id_of m1)" || true\ncrash m2\ncrash m3',
  },
  {
    sections: [
      { page: "troubleshooting/members.md", title: "Data corruption: exit code 74" },
      { page: "troubleshooting/requests.md", title: "Writes fail with `database space exceeded`" },
      { page: MEMBERS, title: "Replace a member" },
    ],
    betweenSections: "lose m3",
    given: `
      ssh m3 'systemctl stop quorate-member; rm /var/lib/quorate/member/member/state/CURRENT; systemctl start quorate-member'
      while kill -0 "$(command cat "$PRACTICE/m3/quorate-member.pid")"; do sleep 0.2; done`,
  },
  {
    sections: sectionsOf(
      "tasks/backup-and-restore.md",
      "Schedule backups",
      "etcd snapshots",
      "Export and import",
    ),
  },
  {
    sections: sectionsOf("tasks/backup-and-restore.md", "Schedule backups", "Restore a cluster"),
    betweenSections: "lose m1; lose m2; lose m3",
    losesWrites: true,
  },
  {
    sections: sectionsOf(
      "tasks/coming-from-etcd.md",
      "Check",
      "Prepare",
      "Switch",
      "Verify",
      "Roll back to etcd",
    ),
    needs: ["etcd"],
    start: null,
    given: "practice_etcd",
    losesWrites: true,
  },
  {
    sections: sectionsOf("tasks/coming-from-etcd.md", "With a mirror", "With a snapshot"),
    needs: ["etcd"],
    given: `
      old=$(translate <<< http://10.0.0.9:2379) peer=$(translate <<< http://10.0.0.9:2380)
      etcd --data-dir "$PRACTICE/etcd" --listen-client-urls "$old" --advertise-client-urls "$old" \\
        --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" > /dev/null 2>&1 &
      until ETCDCTL_ENDPOINTS=$old etcdctl put app/1 first; do sleep 0.5; done
      for number in 2 3 4 5 6 7 8 9; do ETCDCTL_ENDPOINTS=$old etcdctl put "app/$number" first; done`,
  },
];

// Goal: what the manual for operators says is true, to the letter. Method: all commands of its sections are
// run in one shell, as a reader would practise them, on real processes and while clients write.
describe("the operator's manual", () => {
  const possible = walkThroughs.filter(({ sections, needs = [] }) => {
    const missing = ["etcdctl", ...needs].filter((program) => findProgram(program) === undefined);
    if (missing.length > 0)
      process.stderr.write(`Skipped ${nameOf(sections)}: ${missing.join()} not installed.\n`);
    return missing.length === 0;
  });

  it("has every section that is run here", () => {
    const starts = walkThroughs.flatMap(({ start }) => start ?? []);
    const all = [VARIABLES, THREE_MEMBERS, ...starts, ...walkThroughs.flatMap(({ sections }) => sections)];
    for (const section of all) expect(stepsIn(section).length).toBeGreaterThan(0);
  });

  it.each(possible.map((walk) => [nameOf(walk.sections), walk] as const))(
    "%s works as it is written, and loses no acknowledged write",
    async (_title, { start = THREE_MEMBERS, sections, given, betweenSections, losesWrites = false }) => {
      await using directory = await temporaryDirectory("operations");
      const ports = process.env["PRACTICE_PORTS"] ?? (await freePracticePorts());
      const practice = join(directory.path, "practice");
      await using shell = new WalkThroughShell({
        directory: repositoryRoot,
        scratch: directory.path,
        environment: { PRACTICE: practice, PRACTICE_PORTS: ports },
      });
      const run = async (step: Step): Promise<void> => {
        const output = await shell.run(step, STEP_MS);
        const missing = missingLines(step.expected ?? "", output);
        if (missing.length > 0)
          throw new Error(`"${step.title}" did not print\n${missing.join("\n")}\nbut\n${output}`);
      };
      const runSection = async (section: Section, afterEach = async () => {}): Promise<void> => {
        for (const step of stepsIn(section)) {
          await run(step);
          await afterEach();
        }
      };
      const client = new EtcdClient({ address: `127.0.0.1:${ports}179` });
      let load: WriteLoad | undefined;
      const startLoad = (): WriteLoad =>
        new WriteLoad({ prefix: "operations/", writers: 2, pace: "calm" }, client);
      try {
        await run(command(". infra/operations/practice.sh"));
        await runSection(VARIABLES);
        if (start !== null) await runSection(start);
        await run(functionsOf(ADD_MEMBER));
        if (!losesWrites) load = startLoad();
        if (given !== undefined) await run(command(given));
        for (const section of sections) {
          if (section === sections.at(-1) && betweenSections !== undefined)
            await run(command(betweenSections));
          await runSection(section, async () => {
            if (load !== undefined && (await takesWrites(client)))
              await load.untilAcknowledged(WRITES_PER_STEP, STEP_MS);
          });
        }
        load ??= startLoad();
        await load.untilAcknowledged(WRITES_PER_STEP, STEP_MS);
        await load.stop();
        expect(await load.violations()).toEqual([]);
        await expectAllAlike(shell);
      } catch (error) {
        throw new Error(`${messageOf(error)}\n${logsIn(practice)}`, { cause: error });
      } finally {
        await load?.stop();
        client.close();
      }
    },
    WALK_MS,
  );
});

function sectionsOf(page: string, ...titles: string[]): Section[] {
  return titles.map((title) => ({ page, title }));
}

function nameOf(sections: readonly Section[]): string {
  return `${sections[0]?.page}: ${sections.map(({ title }) => title).join(", ")}`;
}

function stepsIn({ page, title }: Section): Step[] {
  return stepsOf(sectionOf(readFileSync(join(manual, page), "utf8"), title));
}

function command(commands: string): Step {
  return { title: commands, commands: `${commands}\n`, expected: undefined };
}

/** Only the shell functions that a section defines, for other sections that call them. */
function functionsOf(section: Section): Step {
  const text = stepsIn(section)
    .map(({ commands }) => commands)
    .join("\n");
  return command([...text.matchAll(/^\w+\(\) \{.*?^\}$/gms)].map(([definition]) => definition).join("\n"));
}

/**
 * The first digit of the ports of all machines. They are below those that other tests choose, which could
 * otherwise take the port of a machine before it is started.
 */
async function freePracticePorts(): Promise<string> {
  for (const first of ["7", "5", "6", "9", "8"]) if (await isFree(Number(`${first}179`))) return first;
  throw new Error("The ports of all practice clusters are taken");
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}

/** Not while the page has the cluster down. */
async function takesWrites(client: EtcdClient): Promise<boolean> {
  return client.put({ key: Buffer.from("probe") }, 3000).then(
    () => true,
    () => false,
  );
}

/** The members that the cluster has at the end hold the same. */
async function expectAllAlike(shell: WalkThroughShell): Promise<void> {
  await eventually("all members to hold the same", { withinMs: STEP_MS, everyMs: 500 }, async () => {
    const lines = await shell.run(command("etcdctl endpoint hashkv --cluster"), STEP_MS);
    const hashes = [...lines.matchAll(/^http.*, (\d+)$/gm)].map(([, hash]) => hash);
    return hashes.length > 0 && new Set(hashes).size === 1;
  });
}

/** The last lines of whatever was running, for who looks into a failure. */
function logsIn(practice: string): string {
  if (!existsSync(practice)) return "";
  return readdirSync(practice)
    .map((machine) => join(practice, machine, "log"))
    .filter((file) => existsSync(file))
    .map((file) => `-- ${file}\n${readFileSync(file, "utf8").trim().split("\n").slice(-8).join("\n")}`)
    .join("\n");
}
