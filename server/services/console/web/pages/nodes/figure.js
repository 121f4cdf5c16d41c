// A table's column of formatted numbers.

/**
 * @param {string} key
 * @param {string} label
 * @param {(value: number) => string} format
 * @returns {import("../../ui/table.js").Column<any>}
 */
export function figure(key, label, format) {
  return { key, label, numeric: true, render: (row) => format(row[key]) };
}
