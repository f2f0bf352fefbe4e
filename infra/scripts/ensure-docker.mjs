// Starts the Docker daemon if none answers, which needs root. The daemon stays.   node ensure-docker.mjs
import { spawn, spawnSync } from "node:child_process";
import { existsSync, openSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

const LOG = join(tmpdir(), "quorate-dockerd.log");
const LOG_LINES_SHOWN = 15;
const START_TIMEOUT_MS = 45_000;
const LOOK_EVERY_MS = 250;
/** Ways to start the daemon: as configured, then with slower settings that need nothing from the kernel. */
const ATTEMPTS = [[], ["--storage-driver=vfs"]];

const path = `${process.env.PATH ?? ""}:/usr/sbin:/sbin`;

if (!isResponding()) await startDaemon();
console.error(`Docker ${said("version", "--format", "{{.Server.Version}}")} answers.`);

async function startDaemon() {
  const program = programOf("dockerd");
  if (program === undefined) fail("There is no dockerd on this machine: start Docker by hand.");
  if (process.getuid?.() !== 0) fail("Docker does not run, and only root can start it: start it by hand.");
  const logs = [];
  for (const flags of ATTEMPTS) {
    console.error(`Starting ${[program, ...flags].join(" ")}, which logs to ${LOG} ...`);
    const fd = openSync(LOG, "w");
    const daemon = spawn(program, flags, {
      detached: true,
      stdio: ["ignore", fd, fd],
      env: { ...process.env, PATH: path },
    });
    const ended = new Promise((resolve) => daemon.once("exit", resolve).once("error", resolve));
    let isOver = false;
    void ended.then(() => (isOver = true));
    daemon.unref();
    for (
      const until = Date.now() + START_TIMEOUT_MS;
      Date.now() < until && !isOver;
      await pause(LOOK_EVERY_MS)
    ) {
      if (isResponding()) return;
    }
    if (!isOver) {
      daemon.kill();
      await ended;
    }
    logs.push(
      `-- ${["dockerd", ...flags].join(" ")}`,
      ...readFileSync(LOG, "utf8").trimEnd().split("\n").slice(-LOG_LINES_SHOWN),
    );
  }
  fail(`Docker does not start:\n${logs.join("\n")}`);
}

function isResponding() {
  return said("info", "--format", "{{.ServerVersion}}") !== "";
}

/** The output of `docker`, or nothing if it fails. */
function said(...args) {
  const { status, stdout } = spawnSync("docker", args, {
    encoding: "utf8",
    env: { ...process.env, PATH: path },
  });
  return status === 0 ? stdout.trim() : "";
}

function programOf(name) {
  return path
    .split(":")
    .filter((directory) => directory !== "")
    .map((directory) => join(directory, name))
    .find((file) => existsSync(file));
}

function fail(text) {
  console.error(text);
  process.exit(1);
}
