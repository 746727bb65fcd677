#!/bin/sh
# Installs a release of firedrill for this machine, without root. Needs curl or wget, tar and sha256sum.
#
#   sh install.sh VERSION ADDRESS [FOLDER]      (default: ~/.local/bin)
#
# Downloads from ADDRESS/vVERSION/, as GitHub stores releases, or else from ADDRESS/. An earlier binary stays in place
# until the new one has the right checksum and runs. No message contains the credentials of ADDRESS.
set -eu

usage="usage: sh install.sh VERSION ADDRESS [FOLDER], such as: sh install.sh 0.2.0 https://example.com/releases"

fail() {
	printf 'install.sh: %s\n' "$*" >&2
	exit 1
}

has() { command -v "$1" >/dev/null; }

redact() { printf '%s\n' "$1" | sed 's|://.*@|://|'; }

# Sets `problem` if it fails. The output of curl and wget can contain credentials, so it is only classified.
download() { # URL FILE
	if has curl; then
		LC_ALL=C curl --fail --silent --show-error --location --globoff --connect-timeout 30 --speed-time 60 \
			--output "$2" "$1" 2>"$work/log" && return
	elif wget --version >/dev/null 2>&1; then
		LC_ALL=C wget --tries 1 --timeout 60 -O "$2" "$1" 2>"$work/log" && return
	else
		# BusyBox. Debian's build of it crashes with a timeout option.
		wget -O "$2" "$1" 2>"$work/log" && return
	fi
	status=$(sed -En 's/.*(error:|ERROR|HTTP\/1\.[01]|response\.\.\.) ([45][0-9][0-9]).*/\2/p' "$work/log" | tail -n 1)
	case $status:$(tail -n 8 "$work/log") in
	401:* | 403:* | 407:*) problem="HTTP status $status; check the address and its credentials" ;;
	404:*) problem="HTTP status 404; check the version and the address" ;;
	[45]*) problem="HTTP status $status; try again later" ;;
	*certificate*) problem="the server's certificate is not trusted; install the certificate of its authority" ;;
	*resolve* | *"bad address"*) problem="unknown host; check the address and the proxy" ;;
	*refused* | *"to connect"*) problem="no connection; check the address and the proxy" ;;
	*) problem="the transfer failed; check the address and the free disk space, and try again" ;;
	esac
	return 1
}

main() {
	case $#:${1:-} in
	1:-h | 1:--help) echo "$usage" && return ;;
	[23]:*) ;;
	*) fail "$usage" ;;
	esac
	version=${1#v} address=${2%/} folder=${3:-${HOME:+$HOME/.local/bin}}
	case $version in
	"" | [!0-9]* | *[!0-9A-Za-z.+-]*) fail "VERSION is not a version number; $usage" ;;
	esac
	case $address in
	*[?#[:space:]]*) fail "ADDRESS contains ?, # or a space; remove or percent-encode it" ;;
	http://?* | https://?*) ;;
	*) fail "ADDRESS must begin with https:// or http://; $usage" ;;
	esac
	case $folder in
	"") fail "HOME is not set; name a FOLDER" ;;
	/*) ;;
	*) folder=$PWD/$folder ;;
	esac
	folder=${folder%/}
	case $(uname -s)/$(uname -m) in
	Linux/x86_64) name=firedrill-$version-linux-amd64 ;;
	Linux/aarch64 | Linux/arm64) name=firedrill-$version-linux-arm64 ;;
	*) fail "releases are for Linux on x86_64 and aarch64, not $(uname -s) on $(uname -m); see docs/docker.md for a container" ;;
	esac
	has curl || has wget || fail "neither curl nor wget is installed; install one of them"
	for program in tar gzip sha256sum; do
		has "$program" || fail "$program is not installed; install it"
	done
	[ ! -d "$folder/firedrill" ] || fail "$folder/firedrill is a folder; move it, or name another FOLDER"

	# A rename is atomic only within a file system.
	work=$({ mkdir -p "$folder/" && mktemp -d "$folder/.firedrill.XXXXXX"; } 2>/dev/null) ||
		fail "cannot write to $folder; name another FOLDER"
	trap 'rm -rf "$work"' EXIT
	trap 'exit 1' HUP INT TERM

	base=$address/v$version
	if ! download "$base/$name.sha256" "$work/sums"; then
		# Object stores answer 403 for a missing file.
		case $status in
		403 | 404) download "$address/$name.sha256" "$work/sums" ;;
		*) false ;;
		esac || fail "cannot download $name.sha256 from $(redact "$base/") or its parent: $problem"
		base=$address
	fi
	expected=$(grep -F "$name.tar.gz" "$work/sums" | grep -E '^[0-9a-f]{64} ' | head -n 1 | cut -c 1-64)
	[ -n "$expected" ] ||
		fail "$(redact "$base/$name.sha256") has no checksum of the archive; check the address and its credentials"
	url=$base/$name.tar.gz
	download "$url" "$work/archive" || fail "cannot download $(redact "$url"): $problem"
	actual=$(sha256sum <"$work/archive" | cut -c 1-64)
	[ "$actual" = "$expected" ] ||
		fail "$(redact "$url") has the checksum $actual, expected $expected; try again, or repair the server's copy"
	tar -xzOf - "$name/firedrill" <"$work/archive" >"$work/firedrill" 2>/dev/null ||
		fail "cannot unpack $(redact "$url"); check the free space in $folder, or repair the server's copy"
	chmod 755 "$work/firedrill"
	[ "$("$work/firedrill" --version 2>/dev/null | cut -d ' ' -f 1,2)" = "firedrill $version" ] ||
		fail "the download does not run as firedrill $version; if $folder is mounted with noexec, name another FOLDER"
	mv -f "$work/firedrill" "$folder/firedrill"

	printf 'installed firedrill %s as %s\n' "$version" "$folder/firedrill"
	case :$PATH: in
	*:"$folder":* | *:"$folder"/:*) ;;
	*) printf "%s is not on your PATH; add it in your shell's profile\n" "$folder" ;;
	esac
}

# If the script is piped into a shell and its download ends early, nothing runs.
{ main "$@"; }
