import { posix } from "node:path";

/** A repository as links see it. */
export interface Tree {
  /** Paths of all files, with `/`. */
  readonly files: ReadonlySet<string>;
  /** The text of each Markdown file by its path. */
  readonly pages: ReadonlyMap<string, string>;
}

/** Links with a scheme, such as `https:`, lead out of the repository. */
const EXTERNAL = /^([a-z][a-z\d+.-]*:|\/\/)/i;
/** `[text](target)` and `[text](target "title")`, images too; a text may go over several lines. */
const INLINE_LINK = /\]\(\s*<?([^\s()<>]+)>?(?:\s+"[^"]*")?\s*\)/g;
/** `[name]: target`. */
const REFERENCE = /^\[[^\]]+\]:\s+<?([^\s<>]+)>?/gm;

/** @returns For each relative link that leads nowhere: the page, the target as it is written, and why. */
export function brokenLinks(tree: Tree): string[] {
  const directories = new Set([...tree.files].flatMap(directoriesAbove));
  const anchors = new Map([...tree.pages].map(([path, text]) => [path, anchorsOf(text)]));
  const problemOf = (page: string, target: string): string | undefined => {
    const [path = "", anchor] = decodeURIComponent(target).split("#", 2);
    const file =
      path === "" ? page : posix.normalize(posix.join(posix.dirname(page), path)).replace(/\/$/, "");
    if (!tree.files.has(file) && !directories.has(file)) return `there is no ${file}`;
    const known = anchors.get(file);
    if (anchor === undefined || known === undefined || known.has(anchor)) return undefined;
    return `${file} has no heading for #${anchor}`;
  };
  return [...tree.pages].flatMap(([page, text]) =>
    targetsOf(text).flatMap((target) => {
      const problem = problemOf(page, target);
      return problem === undefined ? [] : [`${page}: ${target}: ${problem}`];
    }),
  );
}

/** The relative targets of a page's links. */
function targetsOf(text: string): string[] {
  const prose = withoutFences(text).replaceAll(/`[^`\n]*`/g, "code");
  return [...prose.matchAll(INLINE_LINK), ...prose.matchAll(REFERENCE)]
    .map(([, target = ""]) => target)
    .filter((target) => !EXTERNAL.test(target));
}

/** The anchors of a page's headings as GitHub makes them, and those that the page names itself. */
export function anchorsOf(text: string): ReadonlySet<string> {
  const prose = withoutFences(text);
  const anchors = new Set([...prose.matchAll(/<a (?:id|name)="([^"]+)"/g)].map(([, name = ""]) => name));
  for (const [, heading = ""] of prose.matchAll(/^#{1,6}\s+(.+?)\s*#*$/gm)) {
    const anchor = heading
      .replaceAll(/\[([^\]]*)\]\([^)]*\)/g, "$1")
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\s_-]/gu, "")
      .replaceAll(/\s/g, "-");
    let unique = anchor;
    for (let count = 1; anchors.has(unique); count += 1) unique = `${anchor}-${count}`;
    anchors.add(unique);
  }
  return anchors;
}

/** Code blocks have neither links nor headings. */
function withoutFences(text: string): string {
  return text.replaceAll(/^([ \t]*)(`{3,}|~{3,}).*?^[ \t]*\2[`~]*[ \t]*$/gms, "");
}

function directoriesAbove(path: string): string[] {
  const directory = posix.dirname(path);
  return directory === "." ? ["."] : [directory, ...directoriesAbove(directory)];
}
