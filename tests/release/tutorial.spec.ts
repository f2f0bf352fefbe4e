import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";

import { isRequired, whatIsMissing } from "../containers/docker-access";
import { missingLines, sectionOf, stepsOf, WalkThroughShell } from "../e2e/walk-through";
import { succeed } from "../harness/child-process";
import { eventually } from "../harness/eventually";
import { repositoryRoot } from "../harness/repository";
import { temporaryFolder } from "../harness/temporary-folder";
import { debianImage, startSystemd } from "./debian-image";
import { BUILD_MS, releaseFile } from "./release-files";

const STEP_MS = 300_000;
const START = "Install, copy and start";
const page = readFileSync(join(repositoryRoot, "docs/start/three-machines.md"), "utf8");
const isSkipped = (whatIsMissing() !== undefined && !isRequired()) || !existsSync("/usr/bin/dpkg-deb");

/**
 * Starts machines with systemd, and returns a shell on the administrator's machine. They share a network without a route out, and /mnt/share.
 * The shell's `quorate` and `node` are those of the Debian package.
 */
async function site(stack: AsyncDisposableStack, count: number) {
  const deb = await releaseFile(/amd64\.deb$/);
  const { path } = stack.use(await temporaryFolder("tutorial"));
  const { tag } = stack.use(await debianImage());
  const modules = join(path, "node_modules/@quorate");
  mkdirSync(modules, { recursive: true });
  symlinkSync(join(repositoryRoot, "libs/client"), join(modules, "client"));
  await succeed("install", ["-d", "-m", "777", join(path, "share/quorate")]);
  await succeed("cp", [deb, join(path, basename(deb))]);
  await succeed("dpkg-deb", ["--extract", deb, join(path, "package")]);
  const ids: string[] = [];
  for (let at = 0; at <= count; at += 1) {
    const machine = stack.use(await startSystemd(tag, deb, [`--volume=${path}/share:/mnt/share`]));
    await machine.untilAnswers("systemctl", "is-system-running", "--wait");
    await machine.run("mkdir", "-p", "/root");
    ids.push(machine.id);
  }
  const shell = stack.use(new WalkThroughShell({ directory: path, scratch: path, environment: {} }));
  const run = (commands: string) => shell.run({ title: commands, commands, expected: undefined }, STEP_MS);
  await run(`ids=(${ids.join(" ")})
    pids=($(docker inspect --format '{{.State.Pid}}' "\${ids[@]}"))
    at() { nsenter --target "\${pids[$1]}" --net "\${@:2}"; }
    at 0 sh -c 'ip link add hub type bridge && ip address add 10.0.0.100/24 dev hub && ip link set hub up'
    for n in $(seq ${count}); do
      at 0 sh -c "ip link add to$n type veth peer name eth0 netns \${pids[$n]} && ip link set to$n master hub up"
      at $n sh -c "ip address add 10.0.0.$n/24 dev eth0 && ip link set eth0 up"
    done
    ssh() { docker exec --workdir /root "\${ids[\${1#m}]}" sh -c "\${*:2}"; }
    scp() { local to=\${!#}; for file in "\${@:2:$#-2}"; do docker cp "$file" "\${ids[\${to:1:1}]}:/root/"; done; }
    quorate() { at 0 "$PWD/package/usr/bin/quorate" "$@"; }
    node() { at 0 "$(find "$PWD/package" -type f -name node)" "$@"; }`);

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
  /** Returns the findings of `doctor` once it knows of these subjects, and has no advice but on the disk, which other tests share. */
  const healthy = async (...subjects: string[]) => {
    let output = "";
    await eventually("doctor to have no advice", { withinMs: 120_000, everyMs: 1000 }, async () => {
      output = await run("quorate doctor || true");
      const isKnown = subjects.every((subject) => new RegExp(`^│ ${subject} +│ ok `, "m").test(output));
      return isKnown && !/│ (?:warning|error) +│ (?!its disk is slow)/i.test(output);
    }).catch((cause: unknown) => Promise.reject(new Error(output, { cause })));
    return output;
  };
  return { run, follow, healthy };
}

// Goal: the tutorial works as it stands, and leaves nothing to advise. Method: its commands, on containers with systemd.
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
      await run("quorate init --member m1=10.0.0.1 --out other && scp -r other/machines/m1 m1:");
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
    "starts two machines with a witness, which go on without one of them",
    async () => {
      await using stack = new AsyncDisposableStack();
      const { run, follow, healthy } = await site(stack, 2);
      await follow("Two machines and a witness", START, "Connect an application");
      await healthy("backups", "security", "witness");

      await run(`docker kill "\${ids[1]}" && export ETCDCTL_ENDPOINTS=https://10.0.0.2:2379`);
      await run("until quorate put greeting alone; do sleep 1; done");
    },
    BUILD_MS,
  );
});
