//! Projects of a few lines, whose programs are in `inputs/small`.

use super::project::Project;
use crate::programs::text;

impl Project {
    /// The small programs with these further files.
    pub fn small(files: &[(&str, &str)]) -> Project {
        let project = Project::copy("small", "small");
        for (name, text) in files {
            std::fs::create_dir_all(project.0.join(name).parent().unwrap()).unwrap();
            project.0.write(name, text);
        }
        project
    }

    /// The small programs with these commands of CMake.
    pub fn small_cmake(commands: &str) -> Project {
        let lists = format!("cmake_minimum_required(VERSION 3.19)\nproject(small C)\nenable_testing()\n{commands}\n");
        Project::small(&[("CMakeLists.txt", &lists)])
    }

    /// Runs a shell script with the machine's own compiler, and returns what it printed.
    pub fn shell(&self, script: &str) -> String {
        let output = self
            .command("sh", &["-ec", script])
            .env_remove("CC")
            .env_remove("CXX")
            .output()
            .unwrap();
        assert!(output.status.success(), "{script}: {}", text(&output));
        text(&output)
    }

    /// The names, contents and times of the user's files.
    pub fn files(&self) -> String {
        self.shell(
            "find . \\( -name '.deadheat*' -o -name target \\) -prune -o -type f -printf '%p %T@ ' -exec cksum {} \\; -o -print | sort",
        )
    }

    /// Runs the tool, and asserts its exit status. Returns what it printed.
    pub fn expect(&self, status: i32, arguments: &[&str]) -> String {
        let (actual, printed) = self.0.run(arguments);
        assert_eq!(actual, status, "{arguments:?}: {printed}");
        printed
    }
}

/// The commands for a test `NAME` from `NAME.c`.
pub fn cmake_test(name: &str) -> String {
    format!("add_executable({name} {name}.c)\nadd_test(NAME {name} COMMAND {name})\n")
}
