import type { Command } from "commander";

/**
 * Examples for `--help`, by command. Most of them also appear in the manual. A test runs the manual's
 * examples.
 */
export const EXAMPLES: Readonly<Record<string, readonly string[]>> = {
  quorate: ["quorate dev --detach", "quorate put greeting hello", "quorate get greeting", "quorate dev stop"],
  dev: ["quorate dev", "quorate dev --members 5 --gateways 2 --detach", "quorate dev --fresh --logs"],
  "dev add": ["quorate dev add"],
  "dev remove": ["quorate dev remove n4"],
  "dev kill": ["quorate dev kill n1"],
  "dev start": ["quorate dev start n1"],
  "dev pause": ["quorate dev pause n2"],
  "dev resume": ["quorate dev resume n2"],
  "dev status": ["quorate dev status"],
  "dev stop": ["quorate dev stop"],
  put: [
    `quorate put jobs/1 '{"state":"new"}'`,
    'echo "from standard input" | quorate put jobs/2',
    "quorate put greeting hello --endpoints 127.0.0.1:2379",
  ],
  get: [
    "quorate get jobs/1",
    "quorate get --prefix jobs/ --keys-only",
    "quorate get --prefix jobs/ --sort-by MODIFY --order DESCEND --limit 1",
  ],
  del: ["quorate del jobs/2 --prev-kv", "quorate del --prefix jobs/", "quorate del --range jobs/1 jobs/5"],
  txn: [String.raw`printf 'version("a") = "0"\n\nput a 1\n\nget a\n\n' | quorate txn`],
  watch: ["quorate watch greeting", "quorate watch --prefix jobs/ --rev 2"],
  changes: [
    "quorate changes --kubernetes-namespace shop --since 30m",
    "quorate changes --kind deployment --name api --since 2d --until 1d",
    "quorate changes --kubernetes-namespace shop --from snapshot.db --endpoints 127.0.0.1:2379",
    "quorate changes --prefix config/ -w json",
  ],
  history: ["quorate history jobs/1", "quorate history jobs/1 --limit 1"],
  undelete: [
    "quorate undelete --prefix jobs/",
    "quorate undelete --prefix jobs/ --yes",
    "quorate undelete --prefix jobs/ --from ./backups",
    "quorate undelete --prefix config/ --as-of 2026-01-31T12:00:00Z",
    "quorate undelete --kubernetes-namespace shop --as-of 10m",
    "quorate undelete --kubernetes-namespace shop --from snapshot.db --endpoints 127.0.0.1:2379",
  ],
  "lease grant": ["quorate lease grant 60"],
  "lease list": ["quorate lease list"],
  lock: [`quorate lock nightly -- sh -c 'echo "I hold $ETCD_LOCK_KEY"'`],
  elect: ["quorate elect scheduler 10.0.0.7:80", "quorate elect --listen scheduler"],
  "queue list": ["quorate queue list", "quorate queue list shop/"],
  "queue dead": ["quorate queue dead mails"],
  "queue retry": ["quorate queue retry mails --all"],
  compact: ["quorate compact 2"],
  status: ["quorate status", "quorate status -w json"],
  members: ["quorate members"],
  "member list": ["quorate member list"],
  "member add": ["quorate member add m4 --peer-urls http://10.0.0.4:2380 --learner"],
  "alarm list": ["quorate alarm list"],
  "certs create": [
    "quorate certs create --member m1=10.0.0.1,m1.example --member m2=10.0.0.2 --clients root,worker",
  ],
  "certs renew": ["quorate certs renew", "quorate certs renew m1 worker --days 90"],
  "certs revoke": ["quorate certs revoke worker"],
  "user add": [
    "quorate user add worker:CHANGE-ME",
    "echo CHANGE-ME | quorate user add worker --no-interactive",
  ],
  "role grant-permission": ["quorate role grant-permission jobs readwrite jobs/ --prefix"],
  "auth enable": ["quorate auth enable"],
  doctor: ["quorate doctor"],
  top: ["quorate top", "quorate top --once --limit 20"],
  events: ["quorate events --since 2h", "quorate events --follow -w json"],
  usage: ["quorate usage", "quorate usage /registry/ --sort-by growth"],
  "quota set": [
    "quorate quota set jobs/ --bytes 10MiB --keys 1000 --write-rate 1MiB/s",
    "quorate quota set --user worker --request-rate 500 --watchers 100 --user root:CHANGE-ME",
  ],
  "quota list": ["quorate quota list", "quorate quota list jobs/ -w json"],
  "quota remove": ["quorate quota remove jobs/", "quorate quota remove --user worker"],
  audit: ["quorate audit --key jobs/1", "quorate audit --denied --since 2h"],
  "takeover check": ["quorate takeover check --config-file /etc/etcd/etcd.yaml"],
  "takeover prepare": [
    "quorate takeover prepare --config-file /etc/etcd/etcd.yaml",
    "quorate takeover prepare --data-dir /var/lib/etcd --rate 100MiB --follow",
  ],
  export: ["quorate export --prefix jobs/ --output jobs.jsonl"],
  import: ["quorate import jobs.jsonl --into-non-empty"],
  "backup now": ["quorate backup now --target ./backups"],
  "backup agent": [
    "quorate backup agent --target ./backups",
    "quorate backup agent --target s3://backups/prod --encryption-key-file backup.key --full-schedule @daily",
  ],
  "backup list": ["quorate backup list --from ./backups"],
  "backup prune": ["quorate backup prune --from ./backups --keep-daily 7 --keep-monthly 3 --dry-run"],
  "backup verify": ["quorate backup verify --from ./backups"],
  recover: [
    "quorate recover --dry-run",
    "quorate recover --keep --data-dir /var/lib/quorate/member",
    "quorate recover --data-dir /var/lib/quorate/member --from ./backups",
    "quorate recover --data-dir /var/lib/quorate/member --from ./backups --name m1 --yes",
  ],
  restore: [
    "quorate restore --from ./backups",
    "quorate restore --from ./backups --same-members --name m1",
    "quorate restore --from ./backups --layout dev --data-dir ./restored",
    "quorate restore --from ./backups --to-time 2026-01-31T12:00:00Z --data-dir /var/lib/quorate/member",
  ],
};

/** Adds the examples to the help of `command` and of all commands below it. */
export function addExamples(command: Command, commandPath: readonly string[] = []): void {
  const examples = EXAMPLES[commandPath.length === 0 ? "quorate" : commandPath.join(" ")];
  if (examples !== undefined)
    command.addHelpText("after", `\nExamples:\n${examples.map((example) => `  ${example}`).join("\n")}`);
  for (const subcommand of command.commands) addExamples(subcommand, [...commandPath, subcommand.name()]);
}
