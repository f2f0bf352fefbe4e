import { commandParts, quoteKeyForShell } from "./commands";

it.each([
  ["Start it.", ["Start it."]],
  ["Run `quorate recover` there.", ["Run ", "quorate recover", " there."]],
  ["Or: quorate member remove 1f. If not, wait.", ["Or: ", "quorate member remove 1f", ". If not, wait."]],
  ["See quorate backup status.", ["See ", "quorate backup status", "."]],
  ["Renew /etc/quorate cert.pem.", ["Renew /etc/quorate cert.pem."]],
])("finds the commands in %j", (advice, parts) => expect(commandParts(advice)).toEqual(parts));

it.each([
  ["/app/a-1.json", "/app/a-1.json"],
  ["it's $(x) 5%25", "'it'\\''s $(x) 5%'"],
  ["a%00", undefined],
  ["--prefix", undefined],
])("quotes the key %j for a shell", (key, word) => expect(quoteKeyForShell(key)).toBe(word));
