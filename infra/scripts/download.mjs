// Saves what a URL answers:   node download.mjs URL FILE
import { writeFile } from "node:fs/promises";

const [url, file] = process.argv.slice(2);
try {
  const response = await fetch(url);
  if (!response.ok) throw new Error(`the answer has status ${response.status}`);
  await writeFile(file, response.body);
} catch (error) {
  console.error(error.cause?.message ?? error.message);
  process.exit(1);
}
