import { restoresFromTarget } from "./node-flags";

it.each([
  ["/mnt/backups/", "/mnt/backups", true],
  ["file:///mnt/backups", "/mnt/backups", true],
  ["/mnt/backups", "/mnt/backups/old", false],
  ["s3://b/prod/?region=r&endpoint=https://s3.example/", "s3://b/prod?endpoint=https://s3.example", true],
  ["s3://b/prod?endpoint=https://s3.example", "s3://b/prod", false],
  ["s3://b/prod", "s3://b/test", false],
])("%s and %s are one store: %s", (initialBackupFrom, backupTarget, isSame) => {
  expect(restoresFromTarget({ initialBackupFrom, backupTarget })).toBe(isSame);
});
