// The generated codecs of the protocol are one large object, of which esbuild can leave out nothing. So a bundle first gets a
// placeholder, and then the codecs of those messages whose names stand in its code.
import { readFileSync } from "node:fs";
import { transform } from "esbuild";

const PLACEHOLDER = "USED_CODECS";
/** A message or an enum of a package, with the types in it. */
const CODEC = /^( +)[a-z]\w*\.([A-Z]\w*) = \(function\(\) \{\n[^]*?^\1\}\)\(\);\n/gm;
const NAME = /\b[A-Z]\w+/g;

/** Puts the placeholder into the bundles. */
export const codecsPlaceholder = {
  name: "codecs-placeholder",
  setup: ({ onLoad }) =>
    onLoad({ filter: /libs[\\/]wire[\\/]gen[\\/]protocol\.js$/ }, () => ({
      contents: `module.exports = ${PLACEHOLDER}(require("protobufjs/minimal"));`,
    })),
};

let generated;

/** Returns the code of a bundle with the codecs in place of the placeholder. */
export async function withUsedCodecs(bundled) {
  if (!bundled.includes(PLACEHOLDER)) return bundled;
  generated ??= generatedCode();
  const names = new Set(bundled.match(NAME));
  const codecs = new Map();
  for (const [code, , name] of generated.matchAll(CODEC)) codecs.set(name, (codecs.get(name) ?? "") + code);
  // The loop also reaches the names that it adds: those of the messages in a message.
  for (const name of names) for (const inner of codecs.get(name)?.match(NAME) ?? []) names.add(inner);
  const used = generated.replace(CODEC, (code, _indent, name) => (names.has(name) ? code : ""));
  const code = await minified(`${PLACEHOLDER} = function ($protobuf) { ${withoutRepeats(used)} }`);
  return bundled.replace(PLACEHOLDER, () => `(${code.slice(code.indexOf("function")).replace(/;\s*$/, "")})`);
}

/** Gives names to the expressions that nearly every codec has, so that they are shortened too. */
function withoutRepeats(code) {
  const repeats = [
    ["$hasOwn", "Object.hasOwn", /\$Object\.hasOwnProperty\.call/g],
    ["$tooDeep", '"max depth exceeded"'],
    ["$outOfRange", '"index out of range"'],
    ["$unknownsName", '"$unknowns"'],
  ];
  let shorter = code;
  for (const [name, value, found = value] of repeats)
    shorter = `var ${name} = ${value};\n${shorter.replaceAll(found, () => name)}`;
  return shorter;
}

function generatedCode() {
  return readFileSync(new URL("../../libs/wire/gen/protocol.js", import.meta.url), "utf8")
    .replace(/^ *(?:\/?\*|\/\/).*\n/gm, "")
    .replace('var $protobuf = require("protobufjs/minimal");', "")
    .replace("module.exports = $root;", "return $root;");
}

/** Shortens all names but those of the messages, which stack traces show. esbuild keeps a name if it sees no declaration. */
async function minified(source) {
  const undeclared = source.replace(/\bvar ([A-Z]\w*) = function/g, "DECLARED, $1 = function");
  const { code } = await transform(undeclared, {
    minifyWhitespace: true,
    minifyIdentifiers: true,
    lineLimit: 200,
  });
  return code.replaceAll("DECLARED,", "var ");
}
