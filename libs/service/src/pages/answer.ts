import type { OutgoingHttpHeaders } from "node:http";
import { utf8 } from "@quorate/base";
import type { HttpRequest, HttpResponse } from "./http-exchange";

/** Allows requests from every origin, as etcd does by default. */
export const CORS_HEADERS: OutgoingHttpHeaders = {
  "Access-Control-Allow-Origin": "*",
  "Access-Control-Allow-Methods": "POST, GET, OPTIONS, PUT, DELETE",
  "Access-Control-Allow-Headers": "accept, content-type, authorization",
};

export function answer(
  response: HttpResponse,
  status: number,
  contentType: string,
  body: Uint8Array,
  headers: OutgoingHttpHeaders = {},
): void {
  const own = { "Content-Type": contentType, "Content-Length": body.length };
  response.writeHead(status, { ...CORS_HEADERS, ...own, ...headers });
  response.end(body);
}

export function answerJson(
  response: HttpResponse,
  status: number,
  json: Uint8Array,
  headers?: OutgoingHttpHeaders,
): void {
  answer(response, status, "application/json", json, headers);
}

export function answerText(
  response: HttpResponse,
  status: number,
  text: string,
  headers?: OutgoingHttpHeaders,
): void {
  answer(response, status, "text/plain; charset=utf-8", utf8(text), headers);
}

export function queryOf({ url }: HttpRequest): URLSearchParams {
  return new URLSearchParams((url ?? "").split("?")[1]);
}
