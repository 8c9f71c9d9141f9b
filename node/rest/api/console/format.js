// Figures as text.

/** @import {Scope} from "./types.js" */

export const UNKNOWN = "–";

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const compact = new Intl.NumberFormat("en", { maximumSignificantDigits: 3, notation: "compact" });

/**
 * @param {(value: number) => string} format
 * @returns {(value: number | null | undefined) => string}
 */
const ifKnown = (format) => (value) => (value == null ? UNKNOWN : format(value));

/** @param {Record<string, number>} sizes Of the units, ascending. */
function inUnits(sizes) {
  const units = Object.entries(sizes);
  return ifKnown((value) => {
    const [unit, size] = units.findLast(([, size]) => value >= size) ?? units[0];
    return `${short.format(value / size)} ${unit}`;
  });
}

export const count = ifKnown(whole.format);
export const rate = ifKnown(compact.format);
export const percent = ifKnown((share) => `${short.format(Math.round(share * 1000) / 10)}%`);
export const bytes = inUnits({ B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40, PiB: 2 ** 50 });
export const micros = inUnits({ µs: 1, ms: 1e3, s: 1e6, min: 6e7, h: 3.6e9 });

export const seconds = ifKnown((value) => {
  const minutes = Math.floor(value / 60);
  const hours = Math.floor(minutes / 60);
  if (hours >= 24) return `${Math.floor(hours / 24)} d ${hours % 24} h`;
  if (hours > 0) return `${hours} h ${minutes % 60} min`;
  return minutes > 0 ? `${minutes} min` : `${Math.max(0, Math.floor(value))} s`;
});

export const timeOfDay = ifKnown((ms) => new Date(ms).toTimeString().slice(0, 8));

/** In the browser's time zone, with the date unless it is today's. */
export const time = ifKnown((ms) => {
  const day = new Date(ms).toDateString();
  return day === new Date().toDateString() ? timeOfDay(ms) : `${day.slice(4, 10)} ${timeOfDay(ms)}`;
});

/** @param {number} number @param {string} noun */
export const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

/** @param {string} name In snake case. */
export const words = (name) => name.charAt(0).toUpperCase() + name.slice(1).toLowerCase().replaceAll("_", " ");

/** @param {Scope} scope */
export const tableName = ({ keyspace, table }) => [keyspace, table].filter(Boolean).join(".");
