// An operator searches the manual for what the screen says. The code has older names for some things, which must not reach a message.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import {
  createSourceFile,
  isStringLiteralLike,
  isTemplateLiteralToken,
  ScriptTarget,
  type Node,
} from "typescript";

import { repositoryRoot } from "../harness/repository";
import { importGraph } from "./import-graph";

/** Names of files and variables, such as `state.damaged-1` and `$folder`, are no words. */
const CODE_WORD = /(?<![\w$.-])(?:damaged?|aside|folders?|founders?|fullest (?:copy|first))(?![\w=-])/i;

function messagesIn(file: string): string[] {
  const text = readFileSync(join(repositoryRoot, file), "utf8");
  const found: string[] = [];
  const visit = (node: Node): void => {
    if ((isStringLiteralLike(node) || isTemplateLiteralToken(node)) && node.text.includes(" "))
      found.push(node.text);
    node.forEachChild(visit);
  };
  if (CODE_WORD.test(text)) visit(createSourceFile(file, text, ScriptTarget.Latest));
  return found;
}

it("the messages of the programs use the manual's words", () => {
  const files = [...importGraph(repositoryRoot, ["libs", "services"]).keys()].filter(
    (file) => file.includes("/src/") && !file.endsWith(".spec.ts"),
  );
  const messages = files.flatMap((file) => messagesIn(file).map((text) => ({ file, text })));
  expect(messages.length).toBeGreaterThan(100);
  expect(messages.filter(({ text }) => CODE_WORD.test(text))).toEqual([]);
});
