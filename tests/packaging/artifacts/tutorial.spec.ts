import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";

import { isRequired, whatIsMissing } from "../../faults/containers/docker-access";
import { missingLines, sectionOf, stepsOf, WalkThroughShell } from "../../e2e/manual/walk-through";
import { succeed } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MINIO, S3_CREDENTIALS } from "../../harness/object-storage";
import { repositoryRoot } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { debianImage, startSystemd } from "./debian-image";
import { callScript, failedCalls } from "./every-command";
import { BUILD_MS, releaseFile } from "./release-files";

const STEP_MS = 300_000;
const START = "Install, copy and start";
const [ELSEWHERE, RESTORE] = ["Keep the backups elsewhere", "Restore after the loss of all disks"];
const page = readFileSync(join(repositoryRoot, "docs/start/three-machines.md"), "utf8");
const isSkipped = (whatIsMissing() !== undefined && !isRequired()) || !existsSync("/usr/bin/dpkg-deb");

/**
 * Starts machines with systemd, and returns a shell on the administrator's machine. They share a network
 * without a route out, and /mnt/share. The shell's `quorate` and `node` are those of the Debian package.
 */
async function site(stack: AsyncDisposableStack, count: number) {
  const deb = await releaseFile(/amd64\.deb$/);
  const { path } = stack.use(await temporaryDirectory("tutorial"));
  const { tag } = stack.use(await debianImage());
  const modules = join(path, "node_modules/@quorate");
  mkdirSync(modules, { recursive: true });
  symlinkSync(join(repositoryRoot, "libs/client"), join(modules, "client"));
  await succeed("install", ["-d", "-m", "777", join(path, "share/quorate")]);
  await succeed("cp", [deb, join(path, basename(deb))]);
  await succeed("dpkg-deb", ["--extract", deb, join(path, "package")]);
  const start = async (): Promise<string> => {
    const machine = stack.use(await startSystemd(tag, deb, [`--volume=${path}/share:/mnt/share`]));
    await machine.untilResponses("systemctl", "is-system-running", "--wait");
    await machine.run("mkdir", "-p", "/root");
    return machine.id;
  };
  const shell = stack.use(new WalkThroughShell({ directory: path, scratch: path, environment: {} }));
  const run = (commands: string) => shell.run({ title: commands, commands, expected: undefined }, STEP_MS);
  await run(`ids=(${await start()})
    at() { nsenter --target "$(docker inspect --format '{{.State.Pid}}' "\${ids[$1]}")" --net "\${@:2}"; }
    at 0 sh -c 'ip link add hub type bridge && ip address add 10.0.0.100/24 dev hub && ip link set hub address 02:00:00:00:01:00 up'
    ssh() { docker exec --workdir /root "\${ids[\${1#m}]}" sh -c "\${*:2}"; }
    scp() { local to=\${!#}; for file in "\${@:2:$#-2}"; do docker cp "$file" "\${ids[\${to:1:1}]}:/root/"; done; }
    quorate() { at 0 "$PWD/package/usr/bin/quorate" "$@"; }
    node() { at 0 "$(find "$PWD/package" -type f -name node)" "$@"; }`);
  /**
   * Puts a new machine at each address. It has the old one's MAC address, which the others may have cached.
   */
  const newMachines = async () => {
    for (let n = 1; n <= count; n += 1) {
      const id = await start();
      const link = `to${id.slice(0, 8)}`;
      await run(`ids[${n}]=${id}
        at 0 ip link add ${link} type veth peer name eth0 netns "$(docker inspect --format '{{.State.Pid}}' ${id})"
        at 0 ip link set ${link} master hub up
        at ${n} sh -c 'ip address add 10.0.0.${n}/24 dev eth0 && ip link set eth0 address 02:00:00:00:00:0${n} up'`);
    }
  };
  await newMachines();
  /** Of all that `quorate init` has written, only the administrator's directory is left. */
  const loseAllDisks = async () => {
    await run(`docker kill "\${ids[@]:1}" || true; rm -r cluster/machines cluster/applications`);
    await newMachines();
  };
  const tryEveryCommand = async () => {
    for (const isMember of [false, true]) {
      writeFileSync(join(path, "share/calls.sh"), callScript(isMember));
      const output = await run(
        isMember
          ? "ssh m1 sh /mnt/share/calls.sh"
          : `at 0 env "PATH=$PWD/package/usr/bin:$PATH" sh share/calls.sh`,
      );
      expect({ isMember, failed: failedCalls(output, isMember) }).toEqual({ isMember, failed: [] });
    }
  };

  const follow = async (...titles: string[]) => {
    for (const title of titles) {
      const section = sectionOf(page, title).replace(/^```ts\n(.*?)^```$/ms, (_block, program: string) => {
        writeFileSync(join(path, "application.mts"), program);
        return "```sh\nnode application.mts\n```";
      });
      for (const { commands, expected = "" } of stepsOf(section)) {
        // The page says that `doctor` has advice in the first seconds.
        const output = await run(commands.replace(/^quorate doctor$/m, "$& || true"));
        expect([missingLines(expected, output), output]).toEqual([[], output]);
      }
    }
  };
  /**
   * Returns the findings of `doctor` once it knows of these subjects, and has no advice but on the disk,
   * which other tests share.
   */
  const healthy = async (...subjects: string[]) => {
    let output = "";
    await eventually("doctor to have no advice", { withinMs: 120_000, everyMs: 1000 }, async () => {
      output = await run("quorate doctor || true");
      const isKnown = subjects.every((subject) => new RegExp(`^│ ${subject} +│ ok `, "m").test(output));
      return isKnown && !/│ (?:warning|error) +│ (?!its disk is slow)/i.test(output);
    }).catch((cause: unknown) => Promise.reject(new Error(output, { cause })));
    return output;
  };
  return { run, follow, healthy, loseAllDisks, tryEveryCommand };
}

// Goal: the tutorial works as it stands, and leaves nothing to advise. Method: its commands, on containers
// with systemd.
(isSkipped ? describe.skip : describe)("the tutorial with the Debian package", () => {
  it(
    "starts three machines, adds more, and revokes an application",
    async () => {
      await using stack = new AsyncDisposableStack();
      const { run, follow, healthy } = await site(stack, 4);
      await follow("Three machines", START, "Connect an application");
      expect(await healthy("backups", "security")).toContain("3 of 3 voters");

      await follow("Add a machine", START);
      await run("until quorate member list | grep 'm4.*false'; do sleep 1; done");

      await run(`quorate certs revoke app --dir cluster/admin/certs && quorate init
        for machine in m1 m2 m3 m4; do scp -r cluster/machines/$machine $machine: && ssh $machine sh $machine/install.sh; done
        while node application.mts; do sleep 1; done`);
      // The member drops the certificate and the NATS secret, in either order.
      expect(await run("node application.mts 2>&1 || true")).toMatch(
        /demands a client certificate|Authorization Violation/,
      );
      expect(await run("quorate get greeting")).toContain("hello");
      expect(await run("scp -r cluster/machines/m2 m1: && ssh m1 sh m2/install.sh || true")).toContain(
        "another member",
      );
      await run(
        "quorate init --member m1=10.0.0.1 --local-backups --out other && scp -r other/machines/m1 m1:",
      );
      expect(await run("ssh m1 sh m1/install.sh || true")).toContain("other secrets");
      // The key of the old backups is kept also if the user has removed only the drop-in.
      await run("ssh m1 rm /etc/systemd/system/quorate.service.d/10-quorate-init.conf");
      expect(await run("ssh m1 sh m1/install.sh || true")).toContain("other secrets");

      await run("quorate init --backup-target /mnt/typo && scp -r cluster/machines/m2 m2:");
      expect(await run("ssh m2 sh m2/install.sh")).toContain("can't write to /mnt/typo");
    },
    BUILD_MS,
  );

  it(
    "needs no flags for any command, before and after a recovery, and restores from S3",
    async () => {
      await using stack = new AsyncDisposableStack();
      const { run, follow, healthy, loseAllDisks, tryEveryCommand } = await site(stack, 3);
      const variables = Object.entries(MINIO.environment).map(([name, value]) => `${name}=${value}`);
      await follow("Three machines", START);
      await run(`mkdir -p s3/backups
        at 0 env ${variables.join(" ")} HOME="$PWD" minio server --address 10.0.0.100:9000 s3 &> minio.log &
        printf '[default]\\naws_access_key_id=%s\\naws_secret_access_key=%s\\n' ${S3_CREDENTIALS.AWS_ACCESS_KEY_ID} ${S3_CREDENTIALS.AWS_SECRET_ACCESS_KEY} > credentials
        quorate init --s3-credentials credentials
        target='s3://backups/prod?endpoint=http://10.0.0.100:9000&region=us-east-1'`);
      await run(
        `ssh m1 "echo QUORATE_AUDIT_LOG=/var/log/quorate/audit.log >> /etc/default/quorate && systemctl restart quorate"`,
      );
      await follow(ELSEWHERE);
      await healthy("backups");
      await tryEveryCommand();

      // The survivor is older than the backups, and no agent runs.
      await run(`until ssh m1 grep -q s3:// /var/lib/quorate/member/sources.json; do sleep 1; done
        ssh m1 systemctl stop backup-agent@m1 quorate
        until quorate put later backed-up && quorate backup now; do sleep 1; done
        for machine in m2 m3; do ssh $machine "systemctl stop backup-agent@$machine quorate && rm -r /var/lib/quorate/member"; done`);
      expect(await run("ssh m1 quorate recover --yes")).toMatch(/^ +backup +revision.*\n +m1 +revision/m);
      await run("ssh m1 systemctl start quorate");
      expect(await run("until ssh m1 quorate get later; do sleep 1; done")).toContain("backed-up");
      expect(await run("ssh m1 quorate doctor -w json || echo failed")).toMatch(
        /had 3 voters before its recovery.*failed/s,
      );
      expect(await run("quorate doctor -w json || true")).toContain("systemctl start backup-agent@");
      await run(
        "for machine in $machines; do ssh $machine systemctl start quorate backup-agent@$machine; done",
      );
      expect(await healthy("backups")).toContain("3 of 3 voters");
      await tryEveryCommand();

      const revisionOf = async (commands: string) =>
        Number(/"revision": ?"?(\d+)/.exec(await run(commands))![1]);
      const before = await revisionOf("quorate put last write -w json && quorate backup now");
      await loseAllDisks();
      await follow(RESTORE);
      expect(await healthy("backups", "security")).toContain("3 of 3 voters");
      expect(await run("quorate get last")).toContain("write");
      expect(await revisionOf("quorate get last -w json")).toBeGreaterThan(before);
      const [, id] = /Restore point: (\S+),/.exec(await run("cat restore.txt"))!;
      expect(await run("quorate backup list")).toContain(id);
    },
    BUILD_MS,
  );

  it(
    "starts two machines with a witness, which go on without one of them, and restores them from a share",
    async () => {
      await using stack = new AsyncDisposableStack();
      const { run, follow, healthy, loseAllDisks } = await site(stack, 2);
      await follow("Two machines and a witness", START, "Connect an application");
      await run("install -d -m 777 share/backups && target=/mnt/share/backups");
      await follow(ELSEWHERE);
      await healthy("backups", "security", "witness");

      await run(`docker kill "\${ids[1]}" && export ETCDCTL_ENDPOINTS=https://10.0.0.2:2379`);
      await run("until quorate put greeting hello; do sleep 1; done");

      await loseAllDisks();
      await run(". cluster/admin/env.sh");
      await follow(RESTORE);
      await healthy("backups", "security", "witness");

      // Members that start on empty disks begin no cluster beside the backups.
      expect(await run("ssh m1 quorate restore || true")).toMatch(/not empty.*move that directory away/);
      await run(`for machine in $machines; do ssh $machine "systemctl stop backup-agent@$machine quorate && rm -r /var/lib/quorate/member"; done
        for machine in $machines; do ssh $machine systemctl start quorate; done
        until for machine in $machines; do ssh $machine journalctl -u quorate; done | grep 'Cannot begin an empty cluster'; do sleep 1; done`);
    },
    BUILD_MS,
  );
});
