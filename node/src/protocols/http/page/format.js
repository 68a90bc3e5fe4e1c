// Numbers, times and users' bytes as text.

/** @import { Bytes } from "./types.d.ts" */

/** Stands for a value that is unknown, which 0 must never do. */
export const UNKNOWN = "–";

/** @param {number} number @param {string} noun @param {string} [plural] */
export const several = (number, noun, plural = `${noun}s`) =>
  `${number.toLocaleString("en")} ${number === 1 ? noun : plural}`;

/** @param {number} number */
export function count(number) {
  if (number >= 1e6) return `${(number / 1e6).toFixed(1)} M`;
  if (number >= 1e4) return `${(number / 1e3).toFixed(0)} k`;
  return number.toLocaleString("en", { maximumFractionDigits: number < 1 ? 2 : 0 });
}

/** @param {number} number */
export function bytes(number) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(number, 1)) / 10), units.length - 1);
  const scaled = number / 1024 ** power;
  return `${Number(scaled.toFixed(scaled < 100 ? 1 : 0))} ${units[power]}`;
}

/** Converts the amounts in a problem of `driftless status`, which counts in powers of 1,000. @param {string} text */
export const withBinaryUnits = (text) =>
  text.replace(/([\d.]+) ([kMGT])B(?= to go| more disk)/g, (_, number, prefix) => bytes(number * 1000 ** ("kMGT".indexOf(prefix) + 1)));

/** Shows an estimate with two digits, since it has no more. @param {(number: number) => string} text */
export const roughly = (text) => (/** @type {number} */ number) =>
  `≈ ${text(number).replace(/[\d,.]+/, (digits) => Number(digits.replaceAll(",", "")).toLocaleString("en", { maximumSignificantDigits: 2 }))}`;

/** Shows a sum that lacks some of its parts. @param {(number: number) => string} text */
export const atLeast = (text) => (/** @type {number} */ number) => number ? `≥ ${text(number)}` : UNKNOWN;

/** @param {number | null} us */
export function duration(us) {
  if (us === null) return UNKNOWN;
  if (us >= 1e6) return `${Number((us / 1e6).toFixed(1))} s`;
  if (us >= 1e3) return `${Number((us / 1e3).toFixed(us < 1e4 ? 1 : 0))} ms`;
  return `${Math.round(us)} µs`;
}

/** @param {number} share */
export const percent = (share) => share > 0 && share < 0.005 ? "<1%" : `${Math.round(share * 100)}%`;

/** @param {number} seconds */
export function span(seconds) {
  if (seconds >= 172800) return `${Math.floor(seconds / 86400)} days`;
  if (seconds >= 7200) return `${Math.floor(seconds / 3600)} h`;
  return seconds >= 120 ? `${Math.floor(seconds / 60)} min` : `${seconds} s`;
}

/** @param {number} seconds */
export const ago = (seconds) => `${span(seconds)} ago`;

/** A command as users type it. @param {string} name */
export const commandName = (name) => name.replace("|", " ").toUpperCase();

/** @param {number} unixMs */
export const clock = (unixMs) => new Date(unixMs).toLocaleTimeString([], { hourCycle: "h23" });

/** The date as in ISO 8601, and the time, both in the zone of the browser. @param {number} unixMs */
export const dayAndClock = (unixMs) => `${new Date(unixMs).toLocaleDateString("sv")} ${clock(unixMs)}`;

/** @param {string} host @param {number} port */
export const address = (host, port) => `${host.includes(":") ? `[${host}]` : host}:${port}`;

/**
 * Bytes as `redis-cli` shows them. Invisible characters are escaped too, because they could hide or
 * reorder a part of a name.
 * @param {Bytes} name
 */
export function readable(name) {
  if (typeof name === "string") return name.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (it) => escaped(encodeURIComponent(it)));
  return escaped(name.percent);
}

/** Like `readable`, but a text keeps its lines. @param {Bytes} text */
export const readableLines = (text) => typeof text === "string" ? text.split("\n").map(readable).join("\n") : readable(text);

/** @param {string} encoded */
const escaped = (encoded) => encoded.replace(/%(..)/g, (_, hex) => {
  const code = parseInt(hex, 16);
  return code >= 0x20 && code < 0x7f ? String.fromCharCode(code) : `\\x${hex.toLowerCase()}`;
});

/** Bytes for a path or a query. @param {Bytes} name */
export const encoded = (name) => typeof name === "string" ? encodeURIComponent(name) : name.percent;
