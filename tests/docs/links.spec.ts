import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { repositoryRoot } from "../harness/repository";
import { anchorsOf, brokenLinks, type Tree } from "./links";

function treeOf(contents: Readonly<Record<string, string>>): Tree {
  const pages = Object.entries(contents).filter(([path]) => path.endsWith(".md"));
  return { files: new Set(Object.keys(contents)), pages: new Map(pages) };
}

/** What git tracks, or would track once it is added, as the files are now. */
function workingTree(): Tree {
  const args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
  const listed = execFileSync("git", args, {
    cwd: repositoryRoot,
    encoding: "utf8",
    maxBuffer: 64 * 1024 * 1024,
  });
  const files = listed.split("\0").filter((path) => path !== "" && existsSync(join(repositoryRoot, path)));
  const pages = files.filter((path) => path.endsWith(".md"));
  const read = (path: string): [string, string] => [path, readFileSync(join(repositoryRoot, path), "utf8")];
  return { files: new Set(files), pages: new Map(pages.map(read)) };
}

describe("relative links", () => {
  it("of every Markdown file lead to a file and a heading that exist", () => {
    const tree = workingTree();
    expect(tree.pages.size).toBeGreaterThan(20);
    expect(brokenLinks(tree)).toEqual([]);
  });

  it("are found broken if the file, the directory or the heading is missing", () => {
    const page = [
      "[file](b.md) [heading](b.md#two-words) [own](#links) [folder](../src) [web](https://example.org/x)",
      "[no file](c.md) [no heading](b.md#three) [no own](#nothing) [no folder](../lib/)",
      "[a text over",
      'two lines](d.md "title")',
      "`[code](e.md)`",
      "```md",
      "[block](f.md)",
      "```",
      "## Links",
      "[reference]: g.md",
    ].join("\n");
    const tree = treeOf({ "docs/a.md": page, "docs/b.md": "# Two `words`!\n", "src/main.ts": "" });
    expect(brokenLinks(tree).map((problem) => problem.split(": ")[1])).toEqual([
      "c.md",
      "b.md#three",
      "#nothing",
      "../lib/",
      "d.md",
      "g.md",
    ]);
  });

  it("know equal headings by numbers, and no heading in a code block", () => {
    const page = "# One\n## One\n```sh\n# not a heading\n```\n### `a_b` and [c](d.md)\n";
    expect([...anchorsOf(page)]).toEqual(["one", "one-1", "a_b-and-c"]);
  });
});
