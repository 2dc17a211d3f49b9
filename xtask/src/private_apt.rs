//! Downloads packages from another release of Debian, without a change to the system's sources or lists.

use std::fs;
use std::io;
use std::path::Path;
use std::process::Command;

/// An `apt-get` that works in `directory`, and knows only the `main` component of `release`. `kind` is `deb` or `deb-src`.
pub fn isolated_apt_get_command(directory: &Path, kind: &str, release: &str) -> io::Result<Command> {
    let key = "/usr/share/keyrings/debian-archive-keyring.gpg";
    fs::create_dir_all(directory.join("lists/partial"))?;
    fs::write(
        directory.join("sources.list"),
        format!("{kind} [signed-by={key}] http://deb.debian.org/debian {release} main\n"),
    )?;
    let places = [
        ("Etc::SourceList", "sources.list"),
        ("Etc::SourceParts", "none"),
        ("State::Lists", "lists"),
        ("Cache", ""),
    ];
    let mut apt = Command::new("apt-get");
    apt.args(places.map(|(option, file)| format!("-oDir::{option}={}", directory.join(file).display())));
    apt.args(["-qq", "-oAcquire::Languages=none"]).current_dir(directory);
    Ok(apt)
}
